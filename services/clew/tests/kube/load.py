"""A light, steady load, and the ledger of the spans that Clew has acknowledged."""

import base64
import random
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Self

from kube import Manifest
from kube.client import CONNECTION_ERRORS, ClewClient
from kube.waiting import wait_for

SERVICE = "ledger"
TRACES_PER_REQUEST = 2
SPANS_PER_TRACE = 10
REQUEST_INTERVAL = 0.25
MAX_REQUESTS = 10_000
# Every so many requests are sent twice, as by a sender that has missed the response.
REPEAT_EVERY = 10
# The statuses after which OTLP tells senders to retry. After any other, they drop the spans.
RETRYABLE = {429, 502, 503, 504}

# Sorted span IDs, by trace ID.
Traces = dict[str, list[str]]


def new_traces() -> Traces:
    return {
        random.randbytes(16).hex(): sorted(random.randbytes(8).hex() for _ in range(SPANS_PER_TRACE))
        for _ in range(TRACES_PER_REQUEST)
    }


def export_request(traces: Traces, service: str = SERVICE, **attributes: str) -> Manifest:
    def key_values(values: dict[str, str]) -> list[Manifest]:
        return [{"key": key, "value": {"stringValue": value}} for key, value in values.items()]

    now = time.time_ns()
    common = {"name": "work", "startTimeUnixNano": now, "endTimeUnixNano": now + 1000}
    spans = [
        {"traceId": trace, "spanId": span, "parentSpanId": "" if span == ids[0] else ids[0]}
        | common
        | {"attributes": key_values(attributes)}
        for trace, ids in traces.items()
        for span in ids
    ]
    resource = {"attributes": key_values({"service.name": service})}
    return {"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]}


def spans_of(response: Manifest) -> list[Manifest]:
    """The spans in a response of `/api/v2/traces`."""
    resources = response["trace"].get("resourceSpans", [])
    return [span for resource in resources for scope in resource["scopeSpans"] for span in scope["spans"]]


def _is_partial(response: Manifest) -> bool:
    return response.get("status") == "PARTIAL"


class Ledger:
    def __init__(self, client: ClewClient) -> None:
        self.client = client
        self.traces: Traces = {}
        self._start = int(time.time()) - 60

    def check_trace(self, trace: str, response: Manifest) -> None:
        found = sorted(base64.b64decode(span["spanId"]).hex() for span in spans_of(response))
        assert found == self.traces[trace], f"trace {trace} has the spans {found}, not {self.traces[trace]}"

    def verify(self) -> None:
        """Every acknowledged span is found and counted exactly once."""
        query = f'{{ resource.service.name = "{SERVICE}" }}'
        window = {"start": self._start, "end": int(time.time()) + 60}
        search = self._complete("/api/search", q=query, limit=2 * len(self.traces), spss=2 * SPANS_PER_TRACE, **window)
        found = Counter(
            (trace["traceID"].zfill(32), span["spanID"])
            for trace in search["traces"]
            for span in trace["spanSet"]["spans"]
        )
        expected = Counter((trace, span) for trace, spans in self.traces.items() for span in spans)
        lost, doubled = list(expected - found), list(found - expected)
        assert not lost, f"{len(lost)} of {len(expected)} spans are lost, such as {lost[:3]}"
        assert not doubled, f"{len(doubled)} spans are doubled or unknown, such as {doubled[:3]}"

        (series,) = self._complete("/api/metrics/query", q=f"{query} | count_over_time()", **window)["series"]
        assert series["value"] == len(expected), f"{len(expected)} spans are counted as {series['value']}"
        for trace in random.sample(list(self.traces), 10):
            self.check_trace(trace, self._complete(f"/api/v2/traces/{trace}"))
        print(f"all {len(expected)} acknowledged spans are there, once each")

    def _complete(self, path: str, **parameters: object) -> Manifest:
        """Asks again only while Clew itself says that it cannot answer in full."""

        def attempt() -> Manifest | None:
            try:
                response = self.client.get(path, **parameters)
            except CONNECTION_ERRORS as error:
                print(f"{path}: {error!r}")
                return None
            if response.status in RETRYABLE or _is_partial(response.json()):
                print(f"{path}: {response.status} {response.body[-300:]!r}")
                return None
            return dict(response.json())

        return wait_for(f"a complete response from {path}", attempt, timeout=120, interval=2)


class Load:
    """Sends traces and reads them back while a `with` block runs, and verifies the ledger at its end.

    Every request is retried until it is acknowledged. A read may fail, but one that claims to be complete must be.
    """

    def __init__(self, ledger: Ledger, read: bool = True) -> None:
        self._ledger = ledger
        self._workers: list[Callable[[], None]] = [self._write, self._read] if read else [self._write]
        self._running: list[Future[None]] = []
        self._threads = ThreadPoolExecutor()
        self._stopping = threading.Event()
        self._requests = 0
        # Responses to reads with an error status, by their text.
        self.query_errors: Counter[str] = Counter()

    def __enter__(self) -> Self:
        self._running = [self._threads.submit(worker) for worker in self._workers]
        try:
            self._wait_for_requests()
        except BaseException:
            self._stopping.set()
            raise
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        try:
            if error_type is None:
                self._wait_for_requests()
        finally:
            self._stopping.set()
            self._threads.shutdown()
        if error_type is None:
            self._raise_errors()
            self._ledger.verify()

    def _raise_errors(self) -> None:
        for worker in self._running:
            if worker.done():
                worker.result()

    def _wait_for_requests(self, count: int = 10) -> None:
        wanted = self._requests + count

        def acknowledged() -> bool:
            self._raise_errors()
            return self._requests >= wanted

        wait_for(f"{count} acknowledged requests", acknowledged)

    def _write(self) -> None:
        while not self._stopping.wait(REQUEST_INTERVAL):
            assert self._requests < MAX_REQUESTS, "the scenario takes too long"
            traces = new_traces()
            request = export_request(traces)
            self._deliver(request)
            self._ledger.traces |= traces
            self._requests += 1
            if self._requests % REPEAT_EVERY == 0:
                self._deliver(request)

    def _deliver(self, request: Manifest) -> None:
        def acknowledged() -> bool:
            try:
                response = self._ledger.client.export(request)
            except CONNECTION_ERRORS:
                return False
            if response.status in RETRYABLE:
                return False
            assert not int(response.json().get("partialSuccess", {}).get("rejectedSpans", 0)), response
            return True

        wait_for("an acknowledgement", acknowledged)

    def _read(self) -> None:
        while not self._stopping.wait(2 * REQUEST_INTERVAL):
            if not (traces := list(self._ledger.traces)):
                continue
            trace = random.choice([traces[-1], random.choice(traces)])
            try:
                response = self._ledger.client.get(f"/api/v2/traces/{trace}")
            except CONNECTION_ERRORS:
                continue
            if response.status in RETRYABLE:
                self.query_errors[f"{response.status} {response.body.decode()}"] += 1
            elif not _is_partial(response.json()):
                self._ledger.check_trace(trace, response.json())
