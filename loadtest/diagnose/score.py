#!/usr/bin/env python3
"""Replays recordings of faults with known culprits into a running Clew, and scores its diagnoses.

    score.py DIRECTORY [--otlp URL] [--query URL] [--late SECONDS | --without-window] [--without-kinds] [--case ID]

DIRECTORY has a file cases.jsonl with one JSON object a line:

    id, system, fault, service     the case, and the culprit
    fault_window                   [start, end] in Unix seconds
    normal_windows                 [[start, end], ...]
    normal_files, fault_files      spans: traces/FILE, gzipped CSV with the columns TraceID, SpanID, ParentID,
                                   PodName, OperationName, StartTimeUnixNano, EndTimeUnixNano

Each case goes to a tenant of its own, so the server needs `multitenancy_enabled`. It is asked about the fault, and
about each normal window that has another one before it, where nobody should be accused. With --without-window, the
recording is moved so that it ends now, and the fault is asked about with no parameter but the tenant.
"""

from __future__ import annotations

import argparse
import collections
import csv
import gzip
import json
import os
import time
import urllib.parse
import urllib.request
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

BATCH = 5000
ROOT_PARENTS = ("root", "")


class Span(NamedTuple):
    """One span of a recording."""

    trace: str
    id: str
    parent: str
    pod: str
    name: str
    start: int
    end: int

    @property
    def service(self) -> str:
        """The service that a pod of a deployment belongs to."""
        return self.pod.rsplit("-", 2)[0]


Trace = list[Span]


def read(folder: Path, files: Iterable[str]) -> list[Trace]:
    """Every trace, by its first span. Spans that are listed twice are joined."""
    traces: dict[str, dict[str, Span]] = collections.defaultdict(dict)
    for name in sorted(set(files)):
        with gzip.open(folder / "traces" / name, "rt", newline="") as lines:
            for row in csv.DictReader(lines):
                try:
                    start, end = int(row["StartTimeUnixNano"]), int(row["EndTimeUnixNano"])
                except (TypeError, ValueError):
                    continue
                spans = traces[row["TraceID"]]
                if old := spans.get(row["SpanID"]):
                    start, end = min(start, old.start), max(end, old.end)
                spans[row["SpanID"]] = Span(
                    row["TraceID"], row["SpanID"], row["ParentID"], row["PodName"], row["OperationName"], start, end
                )
    return [sorted(spans.values(), key=lambda span: span.start) for spans in traces.values()]


def requests(traces: list[Trace], has_kinds: bool) -> Iterator[bytes]:
    """OTLP bodies. Recordings have no kinds; they follow from who calls whom."""
    by_pod: dict[str, list[dict[str, Any]]] = collections.defaultdict(list)
    count = 0
    for spans in sorted(traces, key=lambda spans: spans[0].start):
        by_id = {span.id: span for span in spans}
        callers = {s.parent for s in spans if s.parent in by_id and by_id[s.parent].service != s.service}
        for span in spans:
            parent = by_id.get(span.parent)
            is_entry = parent is None or parent.service != span.service
            body: dict[str, Any] = {
                "traceId": span.trace.zfill(32),
                "spanId": span.id.zfill(16),
                "name": span.name,
                "startTimeUnixNano": str(span.start),
                "endTimeUnixNano": str(span.end),
            }
            if has_kinds:
                body["kind"] = 3 if span.id in callers else 2 if is_entry else 1
            if span.parent not in ROOT_PARENTS:
                body["parentSpanId"] = span.parent.zfill(16)
            by_pod[span.pod].append(body)
            count += 1
        if count >= BATCH:
            yield otlp(by_pod)
            by_pod.clear()
            count = 0
    if count:
        yield otlp(by_pod)


def otlp(by_pod: dict[str, list[dict[str, Any]]]) -> bytes:
    """An OTLP/JSON body."""

    def attribute(key: str, value: str) -> dict[str, Any]:
        return {"key": key, "value": {"stringValue": value}}

    def resource(pod: str) -> dict[str, Any]:
        service = pod.rsplit("-", 2)[0]
        return {"attributes": [attribute("service.name", service), attribute("k8s.pod.name", pod)]}

    spans = [{"resource": resource(pod), "scopeSpans": [{"spans": spans}]} for pod, spans in by_pod.items()]
    return json.dumps({"resourceSpans": spans}).encode()


class Server:
    """A running Clew, as one tenant sees it."""

    def __init__(self, otlp_url: str, query_url: str, tenant: str) -> None:
        self.otlp_url, self.query_url, self.tenant = otlp_url.rstrip("/"), query_url.rstrip("/"), tenant

    def _open(self, url: str, data: bytes | None = None) -> bytes:
        headers = {"X-Scope-OrgID": self.tenant, "Content-Type": "application/json"}
        with urllib.request.urlopen(urllib.request.Request(url, data, headers)) as answer:
            body: bytes = answer.read()
            return body

    def send(self, body: bytes) -> None:
        """Stores spans."""
        self._open(f"{self.otlp_url}/v1/traces", body)

    def diagnose(self, **parameters: float) -> dict[str, Any]:
        """Asks for a diagnosis."""
        answer: dict[str, Any] = json.loads(
            self._open(f"{self.query_url}/api/diagnose?{urllib.parse.urlencode(parameters)}")
        )
        return answer


def place_of(service: str, answer: dict[str, Any]) -> int:
    """The place of the culprit among the services that are accused; 0 if it is not."""
    services = list(dict.fromkeys(cause["service"] for cause in answer["causes"]))
    return services.index(service) + 1 if service in services else 0


def main() -> None:
    """Runs all cases and prints the score."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", metavar="DIRECTORY", type=Path)
    parser.add_argument("--otlp", default="http://127.0.0.1:4318")
    parser.add_argument("--query", default="http://127.0.0.1:3200")
    timing = parser.add_mutually_exclusive_group()
    timing.add_argument("--without-window", action="store_true", help="replay as of now, and give no time")
    timing.add_argument("--late", type=int, default=0, help="ask from so many seconds after the fault began")
    parser.add_argument("--without-kinds", action="store_true", help="send spans as they were recorded")
    parser.add_argument("--case", help="only this one, with the whole answer")
    options = parser.parse_args()
    with open(options.folder / "cases.jsonl", encoding="utf-8") as lines:
        cases = [json.loads(line) for line in lines]
    run = f"{int(time.time()):x}-{os.getpid():x}"
    places: list[int] = []
    accused: list[bool] = []
    for case in cases:
        if options.case not in (None, case["id"]):
            continue
        server = Server(options.otlp, options.query, f"{case['id']}-{run}")
        windows = [*case["normal_windows"], case["fault_window"]]
        traces = read(options.folder, case["normal_files"] + case["fault_files"])
        traces = [t for t in traces if any(a <= t[0].start / 1e9 < b for a, b in windows)]
        shift = 0
        if options.without_window:
            shift = time.time_ns() - max(span.end for spans in traces for span in spans)
            traces = [[s._replace(start=s.start + shift, end=s.end + shift) for s in spans] for spans in traces]
        for body in requests(traces, not options.without_kinds):
            server.send(body)
        start, end = case["fault_window"]
        window = {} if options.without_window else {"start": int(start) + options.late, "end": int(end)}
        answer = server.diagnose(**window)
        places.append(place_of(case["service"], answer))
        print(f"{case['id']:8} {case['fault']:15} {case['service']:30} place {places[-1]}  {answer['verdict']}")
        if options.case:
            print(json.dumps(answer, indent=1))
        for at, (start, end) in enumerate(sorted(case["normal_windows"])):
            if at:
                answer = server.diagnose(start=int(start + shift / 1e9), end=int(end + shift / 1e9))
                accused.append(bool(answer["causes"]))
                if accused[-1]:
                    print(f"{'':8} normal, at {int(start)}: {answer['verdict']}")
    first = sum(place == 1 for place in places)
    among = sum(1 <= place <= 3 for place in places)
    print(f"culprit first in {first} of {len(places)}, among three in {among}")
    print(f"somebody accused in {sum(accused)} of {len(accused)} normal windows")


if __name__ == "__main__":
    main()
