"""Senders for the tests of usage: a ledger of their bytes, and services with broken instrumentation."""

import random
from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Any

from opentelemetry.proto.logs.v1.logs_pb2 import LogRecord, LogsData
from opentelemetry.proto.trace.v1.trace_pb2 import Span, TracesData

import ledger as books
from harness import Clew, assert_ok, http
from shop_pages import minute

MILLI = 10**6
SECRETS = ["hunter2-Xq7", "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2lnbmF0dXJl", "s3cr3t-pw"]


class UsageLedger:
    """Sends spans and logs with times in ten past minutes, and notes the lengths of their requests."""

    def __init__(self, server: Clew, seed: int = 1, end: int | None = None) -> None:
        self.server, self.random, self.end = server, random.Random(seed), end or minute(2)
        self.services: dict[str, Counter[str]] = defaultdict(Counter)
        self.attributes: Counter[str] = Counter()
        self.pending: dict[str, bytearray] = defaultdict(bytearray)

    def span(self, parent: Span | None = None, offset: int = MILLI, **fields: Any) -> Span:
        ids = self.random.randbytes
        if parent is None:
            start = (self.end - self.random.randrange(10, 590)) * 10**9 + MILLI
            return books.span(ids(16), ids(8), start=start, duration=50 * MILLI, **fields)
        length = parent.end_time_unix_nano - parent.start_time_unix_nano - 2 * MILLI
        return books.span(parent.trace_id, ids(8), parent.span_id, start=parent.start_time_unix_nano + offset,
                          duration=length, **fields)

    def text(self, length: int) -> str:
        return self.random.randbytes(length // 2).hex()

    def add(self, service: str, *spans: Span, library: str = "http", **resource: str) -> None:
        sent = books.request([], service, **resource).resource_spans[0].resource
        scopes = [{"scope": {"name": library}, "spans": spans}]
        body = TracesData(resource_spans=[{"resource": sent, "scope_spans": scopes}]).SerializeToString()
        self.note("resource", sent.attributes)
        self.note("span", (pair for span in spans for pair in span.attributes))
        self.services[service].update(bytes=len(body), spans=len(spans))
        self.queue("traces", body)

    def add_logs(self, service: str, spans: Iterable[Span], length: int) -> None:
        records = [LogRecord(trace_id=span.trace_id, span_id=span.span_id, time_unix_nano=span.start_time_unix_nano,
                             observed_time_unix_nano=span.end_time_unix_nano, severity_number=9, flags=1,
                             body={"string_value": self.text(length)}) for span in spans]
        sent = books.request([], service).resource_spans[0].resource
        scopes = [{"scope": {"name": "com.example.Logger"}, "log_records": records}]
        body = LogsData(resource_logs=[{"resource": sent, "scope_logs": scopes}]).SerializeToString()
        self.note("resource", sent.attributes)
        self.note("log", (books.attribute("message", record.body.string_value) for record in records))
        self.services[service].update(bytes=len(body), logs=len(records))
        self.queue("logs", body)

    def note(self, scope: str, pairs: Iterable[Any]) -> None:
        for pair in pairs:
            self.attributes[f"{scope}.{pair.key}"] += Span(attributes=[pair]).ByteSize()

    def queue(self, signal: str, body: bytes) -> None:
        """Joins requests as a collector does."""
        self.pending[signal] += body
        if len(self.pending[signal]) > 500_000:
            self.send()

    def send(self) -> None:
        for signal, body in self.pending.items():
            headers = {**self.server.headers, "Content-Type": "application/x-protobuf"}
            assert_ok(http("POST", self.server.otlp_http.replace("traces", signal), bytes(body), headers), signal)
        self.pending.clear()

    def usage(self, **parameters: object) -> dict[str, Any]:
        self.send()
        answer = self.server.get("/api/usage", timeout=300, **{"start": self.end - 600, "end": self.end} | parameters)
        assert_ok(answer, "usage")
        return answer.json()


def add_fleet(ledger: UsageLedger, services: int, spans: int) -> None:
    """The first service has `spans`, and the nth an nth of that. The largest attributes are about 20 % apart."""
    for number in range(services):
        batch = [ledger.span(name=f"GET /{ledger.random.choice('abc')}", http__response__status_code=200,
                             agent=ledger.text(ledger.random.randrange(100))) for _ in range(spans // (number + 1) + 1)]
        for at in range(0, len(batch), 50):
            ledger.add(f"service-{number}", *batch[at:at + 50])
    size = ledger.attributes["span.agent"]
    for _ in range(4):
        ledger.add("service-0", ledger.span(name="GET /a", dump=ledger.text(size * 144 // 400)))
    for _ in range(size * 120 // 100 // 2_000):
        ledger.add("lambda", ledger.span(), process__command_line="x" * 1_970)
    queries = [ledger.span(name="SELECT", db__statement=ledger.text(780)) for _ in range(size * 83 // 100 // 800)]
    ledger.add("reports", *queries)
    ledger.add_logs("reports", queries, 650)


def add_faults(ledger: UsageLedger) -> set[tuple[str, str]]:
    """Returns the planted faults, each with its service. The other services only look faulty."""
    def root(service: str, **fields: Any) -> Span:
        ledger.add(service, span := ledger.span(**fields))
        return span

    def call(client: str, parent: Span, server: str, offset: int = MILLI, **fields: Any) -> Span:
        ledger.add(client, outer := ledger.span(parent, name="GET", kind=3, server__address=server))
        ledger.add(server, inner := ledger.span(outer, offset, **fields))
        return inner

    for number in range(6):
        ledger.add("orphans", ledger.span(ledger.span()))
        root("unknown_service:java")
        root("ids", name=f"GET /users/{number + 4_711}")
        root("swallows", http__status_code="500" if number == 0 else "200")
        root("leaks", user__password=SECRETS[0], note=f"with {SECRETS[1]}", dsn=f"postgres://a:{SECRETS[2]}@db/x")
        ledger.add("forgets", ledger.span(root("forgets"), kind=3, url__full="http://stock.shop.svc:8080/items"))
        root("stock")
        if number % 2:
            call("calls-lossy", root("calls-lossy"), "lossy")
        else:
            ledger.add("calls-lossy", ledger.span(root("calls-lossy"), kind=3, server__address="lossy"))
        outer = ledger.span(root("twice"), name="GET", kind=3, server__address="behind-twice")
        ledger.add("twice", outer, library="requests")
        call("twice", outer, "behind-twice")
        call("skewed", call("gateway", root("gateway"), "skewed", -2_000 * MILLI), "behind-skewed", 2_001 * MILLI)

        request = call("gateway", root("gateway"), "clean", name=f"HTTP {200 + number % 2}",
                       http__request__header__authorization="Bearer REDACTED", order__id="4111111111111111")
        retried = ledger.span(request, name="GET", kind=3, server__address="stock.example.com")
        ledger.add("clean", retried,
                   *(ledger.span(retried, name="GET", kind=3, server__address="stock.example.com") for _ in range(2)),
                   ledger.span(request, kind=3, server__address="stock", status=2, http__response__status_code=503),
                   ledger.span(request, kind=3, url__full="http://stock/health"))
        ledger.add("worker", ledger.span(request, 5_000 * MILLI, kind=5))
    root("leaks", name=f"GET /login?token={SECRETS[0]}")
    return {("orphans", "missing_parent"), ("unknown_service:java", "unknown_service"), ("ids", "ids_in_names"),
            ("swallows", "missing_error_status"), ("leaks", "secret"), ("forgets", "lost_context"),
            ("twice", "traced_twice"), ("skewed", "clock_skew"), ("calls-lossy", "missing_server_span")}
