"""`clew import` reads log records, as the collector's file exporter and Java's logging exporter write them."""

import json
import lzma
import time
from collections.abc import Callable
from typing import Any

import pytest
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData

from harness import Clew
from import_command import run_import
from log_records import SPAN, record
from real_shop import BUGS, assert_logged_exception
from stored_logs import only_span, shown, trace_id

# isort: split
from recording import RECORDINGS, load_manifest

START = 1_700_000_000 * 10**9
SPANS = json.dumps({"resourceSpans": [{"scopeSpans": [{"spans": [
    {"traceId": trace_id(1), "spanId": SPAN, "startTimeUnixNano": START, "endTimeUnixNano": START + 9}]}]}]})


def resource(*texts: str, **fields: Any) -> dict[str, Any]:
    records = [record(text, traceId=trace_id(1), timeUnixNano=START + 5) | fields for text in texts]
    return {"resource": {}, "scopeLogs": [{"logRecords": records}]}


def request(*texts: str, **fields: Any) -> str:
    return json.dumps({"resourceLogs": [resource(*texts, **fields)]})


def import_lines(server: Clew, lines: list[str], *options: str) -> tuple[int, str, str]:
    tenant = ["--tenant", server.headers["x-scope-orgid"]] if server.headers else []
    return run_import(server, "\n".join(lines).encode(), *tenant, *options)


def count_problems(output: str, kind: str) -> dict[str, int]:
    return {each["reason"]: each["count"] for each in json.loads(output)["files"][0][kind]}


@pytest.mark.parametrize("is_direct", [False, True])
def test_records_are_shifted_with_their_span_and_bad_ones_are_skipped(server: Clew, is_direct: bool) -> None:
    lines = [request("loop", "loop"), request("retry"), SPANS, request("retry"), request("short", traceId="1"),
             "[main] INFO - " + json.dumps(resource("java")), request("a", "b", traceId=""),
             request("c", timeUnixNano="yesterday"), request("d", spanId="ab" * 9)]
    route = ["--otlp-url", server.otlp_url] if is_direct else []
    code, output, errors = import_lines(server, lines, "--shift-to-now", "--json", *route)
    report = json.loads(output)
    assert (code, report["spans"], report["log_records"]) == (3, 1, 6), errors
    assert count_problems(output, "warnings") == {"no_trace_id": 2}
    assert count_problems(output, "skipped") == {"malformed_record": 1, "rejected_record": 1}
    assert shown(server, 1) == ["java", "loop", "loop", "retry", "short"]
    span = only_span(server, 1)
    assert {int(event["timeUnixNano"]) - int(span["startTimeUnixNano"]) for event in span["events"]} == {5}


@pytest.mark.parametrize("is_direct", [False, True])
def test_records_that_are_filtered_on_purpose_are_no_loss(clew: Callable[..., Clew], is_direct: bool) -> None:
    server = clew("distributor.logs.severity_min=INFO")
    route = ["--otlp-url", server.otlp_url] if is_direct else []
    lines = [SPANS, request("a", traceId=""), request("b", "c", severityText="debug")]
    for more, expected in [([], (0, {})), ([request("d", spanId="ab" * 9)], (3, {"rejected_record": 1}))]:
        code, output, errors = import_lines(server, lines + more, "--shift-to-now", "--json", *route)
        assert (code, count_problems(output, "skipped")) == expected, errors
        assert count_problems(output, "warnings") == {"no_trace_id": 1, "low_severity": 2}


def test_a_line_that_is_cut_off_does_not_affect_the_next(server: Clew) -> None:
    code, output, errors = import_lines(server, [SPANS[:19], request("lost")[:18], request("kept")])
    assert (code, output) == (3, "imported 1 log record\n") and "cut off (and 1 more" in errors


def test_a_server_without_logs_gets_the_spans(clew: Callable[..., Clew]) -> None:
    code, output, errors = import_lines(clew("distributor.logs.enabled=false"), [request("a"), SPANS])
    assert code == 3 and output.startswith("imported 1 span of 1 trace\n")
    assert "skipped: a log record is left out: the server says" in errors and "distributor.logs.enabled" in errors


def test_exceptions_of_java_node_and_python_that_are_only_in_logs(server: Clew) -> None:
    """Node has no setting for this, so the recorded spans lose their events here."""
    logs, spans = (lzma.decompress((RECORDINGS / f"bad-input/{name}.pb.xz").read_bytes())
                   for name in ("logs", "traces"))
    traces = TracesData.FromString(spans)
    for span in (span for each in traces.resource_spans for scope in each.scope_spans for span in scope.spans):
        span.ClearField("events")
    file = b"".join(len(each).to_bytes(4, "big") + each for each in (logs, traces.SerializeToString()))
    code, _, errors = run_import(server, file, "--shift-to-now", "--tenant", server.headers["x-scope-orgid"])
    assert (code, errors) == (0, "")
    window = {"start": int(time.time()) - 600, "end": int(time.time()) + 60}
    for bug in BUGS.values():
        assert_logged_exception(server, window, load_manifest()["bad-input"].ledger, bug)
