"""Files as SDKs print them, as spreadsheets save them, and as Spark and Excel need them."""

import io
import itertools
import json
import math

import duckdb
import pytest
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import ConsoleSpanExporter

import trace_files as files
from harness import http, run_clew
from repository import TESTS
from trace_files import dump, expected, stored

IDS = (f"{number:032x}" for number in itertools.count(0xB000_0000_0000_0001))


@pytest.fixture(scope="module")
def server(clew_of_module):
    return clew_of_module()


def upload(server, text):
    """The reasons of the warnings. Nothing may be skipped."""
    report = http("POST", f"{server.url}/api/import", text.encode()).json()
    assert report["skipped"] == []
    return [each["reason"] for each in report["warnings"]]


def test_the_console_exporter_of_python_gives_the_same_span_as_otlp(server):
    trace_id, start = next(IDS), files.START * 1000
    state = trace.TraceState([("a", "1"), ("b", "x}y")])
    parent = trace.SpanContext(int(trace_id, 16), 7, True, trace.TraceFlags(1), state)
    values = {"text": 'é "NaN" \\', "int": 2**62, "float": 2.0, "low": -math.inf, "flag": True, "list": ["a", "b"]}
    span = TracerProvider().get_tracer("test").start_span(
        "get", trace.set_span_in_context(trace.NonRecordingSpan(parent)), trace.SpanKind.CONSUMER, values,
        [trace.Link(trace.SpanContext(5, 6, False), {"n": 1})], start)
    span.add_event("retry", {"n": 2}, start + 1000)
    span.set_status(trace.StatusCode.ERROR, "late")
    span.end(start + 5000)
    out = io.StringIO()
    ConsoleSpanExporter(out=out).export([span])
    assert upload(server, f" * Serving Flask app\n{out.getvalue()}[12:00] GET / 200\n") == ["other_text"]
    (found,), (sent,) = server.trace(trace_id)[0], encode_spans([span]).resource_spans
    (span,) = sent.scope_spans[0].spans
    span.flags = span.links[0].flags = 0
    assert (found.resource, list(found.scope_spans[0].spans)) == (sent.resource, [span])


@pytest.mark.parametrize("version", ["1.41", "1.48"])
def test_the_stdout_exporter_of_go(server, version):
    printed = (TESTS / f"recorded/go-stdout-{version}.jsonl").read_text()
    assert upload(server, f"listening on :8080\n{printed}") == ["other_text"]
    (found,) = server.trace(json.loads(printed.splitlines()[0])["SpanContext"]["TraceID"])[0]
    (scope,) = found.scope_spans
    root, child = sorted(scope.spans, key=lambda span: span.name)
    assert (found.resource.attributes[0].value.string_value, scope.scope.name) == ("cart", "shop/cart")
    assert (root.kind, root.status.code, root.parent_span_id) == (files.SERVER, 1, b"")
    assert (child.kind, child.status.code, child.parent_span_id) == (files.CLIENT, files.ERROR, root.span_id)
    assert child.start_time_unix_nano == child.events[0].time_unix_nano == 1_769_860_800_123_456_789
    assert child.links[0].span_id == root.span_id
    price, big = (each.value for each in child.attributes[:2])
    assert big.int_value == 2**60 + 1 and (price.double_value if version == "1.41" else price.int_value) == 5


@pytest.mark.parametrize("form", ["documents", "hits", "response"])
def test_the_rows_of_jaeger_in_elasticsearch(server, form):
    trace_id = next(IDS)
    whole = files.jaeger(trace_id)["data"][0]
    rows = []
    for each in whole["spans"]:
        each["process"] = whole["processes"][each.pop("processID")]
        each["tag"] = {tag["key"].replace(".", "@"): tag["value"] for tag in each.pop("tags")}
        rows.append(each if form == "documents" else {"_index": "jaeger-span-2026-01-31", "_id": "a", "_source": each})
    if form == "response":
        rows = [{"took": 3, "timed_out": False, "hits": {"total": {"value": 2}, "hits": rows}}]
    assert upload(server, "\n".join(map(json.dumps, rows))) == []
    assert stored(server, trace_id) == expected()


@pytest.mark.parametrize(("prefix", "warnings"), [
    ("", []),
    ("[otel.javaagent 2026-01-02 10:00:00:123 +0000] [worker-1] INFO OtlpJsonLoggingSpanExporter - ", []),
    ("Jan 02, 2026 10:00:00 AM OtlpJsonLoggingSpanExporter export\r\nINFO: ", ["other_text"]),
    pytest.param("starting {app}\n" * 200 + "shop-1  | \x1b[32mINFO\x1b[0m : ", ["other_text"], id="banner"),
    ('{"resource":{},"scopeMetrics":[{}]}\n', ["other_signal"]),
])
def test_the_log_lines_of_java(server, prefix, warnings):
    trace_id = next(IDS)
    lines = [f"{prefix}{dump(each).decode()}\n" for each in files.otlp(trace_id)["resourceSpans"]]
    assert upload(server, "".join(lines)) == warnings
    assert stored(server, trace_id) == expected()


@pytest.mark.parametrize(("cells", "kind", "status", "warnings"), [
    ("client;2.0", 3, 2, []),
    ("3.0;1,00", 3, 1, []),
    ("SPAN_KIND_PRODUCER;STATUS_CODE_ERROR", 4, 2, []),
    ("unspecified;", 0, 0, []),
    ("gateway;2.5", 0, 0, ["unknown_kind", "unknown_statuscode"]),
    ("Server", 2, 0, ["cell_count"]),
])
def test_kind_and_status_in_csv(server, cells, kind, status, warnings):
    trace_id = next(IDS)
    text = f"traceID;spanID;operationName;startTime;duration;kind;statusCode\n{trace_id};1;get;1700000000000;2;{cells}"
    assert upload(server, text) == warnings
    assert [(span[4], span[7]) for span in stored(server, trace_id)] == [(kind, status)]


@pytest.mark.parametrize("media_type", ["application/json", "application/x-ndjson"])
def test_otlp_takes_the_lines_of_the_file_exporter(server, media_type):
    trace_id, headers = next(IDS), {"Content-Type": media_type}
    body = b"\r\n".join([b'{"resourceLogs":[]}', *map(dump, files.requests(trace_id)), b""])
    cut = http("POST", server.otlp_http, body[:-5], headers)
    assert cut.status == 400 and "line 3" in cut.text and stored(server, trace_id) == []
    answer = http("POST", server.otlp_http, body, headers)
    assert answer.status == 200 and "resourceLogs" in answer.text and stored(server, trace_id) == expected()


def store_value(server, value):
    """Stores a span with the attributes `a` and `b`, and returns the query that selects them."""
    trace_id = next(IDS)
    request = files.requests(trace_id)[0]
    files.spans_of(request)[0]["attributes"] = [{"key": key, "value": value} for key in "ab"]
    upload(server, json.dumps(request))
    return f'{{ trace:id = "{trace_id}" }} | select(span.a, span.b)'


@pytest.mark.parametrize(("value", "cells"), [
    ({"intValue": 7}, (7, "7")), ({"stringValue": "7"}, (7, "7")), ({"doubleValue": 7}, (7, "7.0")), ({}, (None, None)),
])
def test_parquet_with_fixed_types(server, tmp_path, value, cells):
    file = str(tmp_path / "spans.parquet")
    done = run_clew("export", store_value(server, value), "--url", server.url, "-o", file, "--timestamp-unit", "us",
                    "--column-type", "span.a=int", "--column-type", "string")
    assert done.returncode == 0, done.stderr
    schema = duckdb.execute("SELECT name, coalesce(converted_type, type) FROM parquet_schema(?)", [file])
    types = dict(schema.fetchall())
    assert [types[name] for name in ("start", "span.a", "span.b")] == ["TIMESTAMP_MICROS", "INT64", "UTF8"]
    assert duckdb.read_parquet(file).select('epoch_us(start), "span.a", "span.b"').fetchall() == [(files.START, *cells)]


def test_csv_for_excel_and_options_that_do_not_fit(server):
    query = store_value(server, {"doubleValue": 1.5})
    done = run_clew("export", query, "--url", server.url, "--format=csv", "--bom", "--timestamp-unit=ms", text=False)
    assert done.stdout.startswith(b'\xef\xbb\xbf"tenant"') and b'"2023-11-14T22:13:20.123Z"' in done.stdout
    for parameters, status, cause in [
        ({"column_type": "int"}, 422, "span.a is 1.5 in trace"),
        ({"column_type": "span.c=int"}, 400, "the selected fields are"),
        ({"column_type": "date"}, 400, "not a column type"),
        ({"bom": "true"}, 400, "only csv"),
        ({"timestamp_unit": "us", "format": "otlp-json"}, 400, "no timestamp unit"),
    ]:
        answer = server.get("/api/export", q=query, **parameters)
        assert answer.status == status and cause in answer.text, answer
