"""OTLP over HTTP and gRPC: encodings, limits, what is refused and how."""

import base64
import gzip
import json
import socket
import time
import zlib
from pathlib import Path

import cramjam
import grpc
import pytest
import requests
import zstandard
from google.rpc import status_pb2
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

from harness import eventually, exchange, http
from ledger import Ledger, request, span

PROTOBUF = {"Content-Type": "application/x-protobuf"}
JSON = {"Content-Type": "application/json"}
NOW = time.time_ns()


@pytest.fixture(scope="module")
def server(clew_of_module):
    """Small limits, so that they are reached quickly."""
    return clew_of_module(
        "distributor.body_bytes_max=2MiB", "distributor.decompressed_bytes_max=4MiB",
        "distributor.span_bytes_max=1MiB", "distributor.bytes_in_flight_max=64MiB")


@pytest.fixture
def ledger(server, request):
    # A seed of its own for each test: they share one server.
    return Ledger(server, seed=request.node.name)


def post(server, body, headers=None, **more):
    return http("POST", server.otlp_http, body, {**PROTOBUF, **(headers or {}), **more})


def batch_of(ledger, spans=3, **attributes):
    trace_id = ledger.random.randbytes(16)
    return trace_id.hex(), request([
        span(trace_id, ledger.random.randbytes(8), **attributes) for _ in range(spans)])


def json_span(trace_id, span_id, **fields):
    return {"traceId": trace_id, "spanId": span_id, "name": "json", "kind": 2,
            "startTimeUnixNano": str(NOW), "endTimeUnixNano": str(NOW + 5), **fields}


def json_body(*spans):
    return {"resourceSpans": [{
        "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "browser"}}]},
        "scopeSpans": [{"scope": {"name": "web"}, "spans": list(spans)}]}]}


def rejected(answer):
    """(count, message) of a protobuf answer."""
    assert answer.status == 200, answer
    partial = trace_service_pb2.ExportTraceServiceResponse.FromString(answer.body).partial_success
    return partial.rejected_spans, partial.error_message


# --- encodings -----------------------------------------------------------------------------------

def zstd_with_window(log):
    """As a stream of unknown length, whose window is as large as the level has it."""
    parameters = zstandard.ZstdCompressionParameters.from_level(3, window_log=log)

    def compress(body):
        stream = zstandard.ZstdCompressor(compression_params=parameters).compressobj()
        return stream.compress(body) + stream.flush()

    return compress


def deflate(body):
    """Without the header of zlib, as some senders have it."""
    return zlib.compress(body, wbits=-15)


# By the name in Content-Encoding, with a number where one name has several forms.
CODINGS = {
    "identity": lambda body: body,
    "gzip": gzip.compress,
    "zstd": zstandard.ZstdCompressor().compress,
    "zstd 16 MiB": zstd_with_window(24),
    "zstd 32 MiB": zstd_with_window(25),
    "deflate": zlib.compress,
    "deflate raw": deflate,
    "zlib": zlib.compress,
    "snappy": lambda body: bytes(cramjam.snappy.compress_raw(body)),
    "snappy framed": lambda body: bytes(cramjam.snappy.compress(body)),
    "x-snappy-framed": lambda body: bytes(cramjam.snappy.compress(body)),
    "lz4": lambda body: bytes(cramjam.lz4.compress(body)),
}


@pytest.mark.parametrize("content_type", ["application/x-protobuf", "application/json"])
@pytest.mark.parametrize("coding", CODINGS)
def test_bodies_in_every_coding(server, ledger, content_type, coding):
    trace_id = ledger.random.randbytes(16).hex()
    span_id = ledger.random.randbytes(8).hex()
    if content_type == "application/json":
        body = json.dumps(json_body(json_span(trace_id, span_id))).encode()
    else:
        body = request([span(bytes.fromhex(trace_id), bytes.fromhex(span_id))]).SerializeToString()
    headers = {"Content-Type": content_type}
    if coding != "identity":
        headers["Content-Encoding"] = coding.split()[0]
    answer = post(server, CODINGS[coding](body), headers)
    assert answer.status == 200, answer
    assert answer.headers["Content-Type"].startswith(content_type)
    if content_type == "application/json":
        assert answer.json() in ({}, {"partialSuccess": {}})
    else:
        assert rejected(answer) == (0, "")
    assert server.trace_spans(trace_id) == [span_id]


def test_a_zstd_window_beyond_what_senders_use_is_refused_with_the_way_out(server):
    answer = post(server, zstd_with_window(27)(GOOD), {"Content-Encoding": "zstd"})
    assert answer.status == 400
    assert "lower compression level" in status_pb2.Status.FromString(answer.body).message


def test_both_ports_take_both_protocols(server, ledger):
    """Several SDKs send OTLP over HTTP to 4317 by default, and people mix the ports up."""
    for port in (server.grpc_port, server.otlp_http_port):
        trace_id, message = batch_of(ledger)
        url = f"http://{server.host}:{port}/v1/traces"
        assert rejected(http("POST", url, message.SerializeToString(), PROTOBUF)) == (0, "")
        assert len(server.trace_spans(trace_id)) == 3
        trace_id, message = batch_of(ledger)
        with grpc.insecure_channel(f"{server.host}:{port}") as channel:
            trace_service_pb2_grpc.TraceServiceStub(channel).Export(message, timeout=120)
        assert len(server.trace_spans(trace_id)) == 3


@pytest.mark.parametrize("compression", ["none", "gzip", "deflate"])
@pytest.mark.parametrize("protocol", ["http", "grpc"])
@pytest.mark.parametrize("port", ["grpc_port", "otlp_http_port"])
def test_the_python_sdk_in_every_compression_on_both_ports(server, protocol, compression, port):
    from opentelemetry.exporter.otlp.proto.grpc import trace_exporter as over_grpc
    from opentelemetry.exporter.otlp.proto.http import Compression
    from opentelemetry.exporter.otlp.proto.http import trace_exporter as over_http
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor, SpanExportResult

    address = f"http://{server.host}:{getattr(server, port)}"
    if protocol == "http":
        exporter = over_http.OTLPSpanExporter(
            f"{address}/v1/traces", compression=Compression(compression))
    else:
        known = {"none": "NoCompression", "gzip": "Gzip", "deflate": "Deflate"}
        exporter = over_grpc.OTLPSpanExporter(
            address, insecure=True, compression=getattr(grpc.Compression, known[compression]))
    results, export = [], exporter.export
    exporter.export = lambda spans: results.append(export(spans)) or results[-1]
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    with provider.get_tracer("sdk").start_as_current_span("sent by an SDK") as sent:
        trace_id = f"{sent.get_span_context().trace_id:032x}"
    provider.shutdown()
    assert results == [SpanExportResult.SUCCESS]
    assert len(server.trace_spans(trace_id)) == 1


def test_a_content_type_may_have_parameters_and_any_case(server, ledger):
    for content_type in ["application/json; charset=utf-8", "Application/JSON"]:
        trace_id, span_id = ledger.random.randbytes(16).hex(), ledger.random.randbytes(8).hex()
        body = json.dumps(json_body(json_span(trace_id, span_id))).encode()
        assert post(server, body, {"Content-Type": content_type}).status == 200
        assert server.trace_spans(trace_id) == [span_id]


def test_json_as_the_otlp_specification_has_it(server, ledger):
    trace_id, span_id = ledger.random.randbytes(16).hex(), ledger.random.randbytes(8).hex()
    fields = json_span(
        trace_id.upper(), span_id.upper(), kind=3, parentSpanId="", unknownField={"a": [1, {}]},
        startTimeUnixNano=NOW, traceState="a=b", flags=1, droppedAttributesCount=2,
        status={"code": 2, "message": "bad"},
        attributes=[
            {"key": "json.int", "value": {"intValue": "9007199254740993"}},
            {"key": "json.number", "value": {"intValue": 7}},
            {"key": "json.double", "value": {"doubleValue": 1.5}},
            {"key": "json.bool", "value": {"boolValue": True}},
            {"key": "json.bytes", "value": {"bytesValue": base64.b64encode(b"\0\1").decode()}},
            {"key": "json.array", "value": {"arrayValue": {"values": [
                {"stringValue": "x"}, {"stringValue": "y"}]}}},
            {"key": "json.map", "value": {"kvlistValue": {"values": [
                {"key": "k", "value": {"stringValue": "v"}}]}}},
            {"key": "json.empty", "value": {}},
        ],
        events=[{"timeUnixNano": str(NOW + 1), "name": "e", "attributes": [
            {"key": "json.code", "value": {"intValue": "3"}}]}],
        links=[{"traceId": "ab" * 16, "spanId": "cd" * 8}])
    body = json.dumps(json_body(fields)).encode()
    answer = post(server, body, JSON)
    assert answer.status == 200 and answer.json() in ({}, {"partialSuccess": {}})
    for query in [
        "{ span.json.int = 9007199254740993 }", "{ span.json.number = 7 }", "{ span.json.double = 1.5 }",
        "{ span.json.bool }", '{ span.json.array = "y" }', '{ event:name = "e" && event.json.code = 3 }',
        '{ statusMessage = "bad" && status = error && kind = client && name = "json" }',
        '{ link:spanID = "%s" }' % ("cd" * 8), '{ instrumentation:name = "web" && span.json.number != nil }',
    ]:
        assert trace_id in server.found_ids(query, limit=100), query


def test_enums_by_name_are_understood(server, ledger):
    """The specification wants numbers; docs/reference/api.md promises that names work, too."""
    trace_id, span_id = ledger.random.randbytes(16).hex(), ledger.random.randbytes(8).hex()
    body = json.dumps(json_body(json_span(trace_id, span_id, kind="SPAN_KIND_SERVER"))).encode()
    answer = post(server, body, JSON)
    assert answer.status == 200, answer
    assert server.found_ids('{ trace:id = "%s" && kind = server }' % trace_id) == [trace_id]


@pytest.mark.parametrize("body", [b"", request([]).SerializeToString(),
                                  trace_service_pb2.ExportTraceServiceRequest().SerializeToString()])
def test_empty_requests_succeed(server, body):
    assert rejected(post(server, body)) == (0, "")


@pytest.mark.parametrize("body", [b"{}", b'{"resourceSpans":[]}', b'{"resourceSpans":[{}]}',
                                  b'{"resourceSpans":[{"scopeSpans":[{"spans":[]}]}]}', b' \n{ } '])
def test_empty_json_requests_succeed(server, body):
    answer = post(server, body, JSON)
    assert answer.status == 200 and answer.json() in ({}, {"partialSuccess": {}})


# --- refusals ------------------------------------------------------------------------------------

GOOD = request([span(b"G" * 16, b"g" * 8)]).SerializeToString()


def json_around(value, trace_id="ab" * 16):
    """A request of one span with that text as the value of an attribute."""
    body = json.dumps(json_body(json_span(trace_id, "cd" * 8, attributes=[{"key": "k", "value": {}}])))
    return body.encode().replace(b'"value": {}', b'"value": ' + value)


def deep_json(depth, **more):
    return json_around(b'{"arrayValue":{"values":[' * depth + b"]}}" * depth, **more)


def deep_protobuf(depth, in_resource, trace_id=b"D" * 16):
    value = b""
    for _ in range(depth):  # AnyValue{array_value=5{values=1}}
        value = field(5, field(1, value))
    attribute = field(1, b"k") + field(2, value)
    encoded = span(trace_id, b"12345678").SerializeToString()
    resource = field(1, field(1, attribute)) if in_resource else b""
    inner = encoded if in_resource else encoded + field(9, attribute)
    return field(1, resource + field(2, field(2, inner)))


def field(number, payload):
    length, encoded = len(payload), b""
    while length > 0x7F:
        encoded += bytes([length & 0x7F | 0x80])
        length >>= 7
    return bytes([number << 3 | 2]) + encoded + bytes([length]) + payload


MALFORMED = {
    "noise": (b"\xff\x00\xfe" * 100, {}),
    "cut off": (GOOD[:-3], {}),
    "a length beyond the end": (b"\x0a\xff\xff\xff\xff\x7f", {}),
    "an endless varint": (b"\x08" + b"\xff" * 20, {}),
    "a group": (b"\x0b" * 1_000, {}),
    "field 0": (b"\x02\x00", {}),
    "a wrong wire type": (b"\x08\x01", {}),
    "json as protobuf": (b'{"resourceSpans":[]}', {}),
    "protobuf as json": (GOOD, JSON),
    "no json": (b"{", JSON),
    "text": (b"hello", JSON),
    "a list": (b"[]", JSON),
    "null": (b"null", JSON),
    "an empty body": (b"", JSON),
    "trailing text": (b"{} text", JSON),
    "a wrong type": (b'{"resourceSpans":5}', JSON),
    "deep json": (deep_json(2_000), JSON),
    "200,000 levels of json": (b"[" * 200_000, JSON),
    "200,000 open objects": (b'{"a":' * 200_000, JSON),
    "no gzip": (b"not gzip", {"Content-Encoding": "gzip"}),
    "gzip cut off": (gzip.compress(GOOD * 50)[:-9], {"Content-Encoding": "gzip"}),
    "no zstd": (b"not zstd", {"Content-Encoding": "zstd"}),
    "zstd cut off": (
        zstandard.ZstdCompressor().compress(GOOD * 50)[:-5], {"Content-Encoding": "zstd"}),
}


@pytest.mark.parametrize("name", MALFORMED)
def test_what_can_never_succeed_is_400_with_a_status(server, name):
    body, headers = MALFORMED[name]
    answer = post(server, body, headers)
    assert answer.status == 400, answer
    assert "Retry-After" not in answer.headers
    if headers.get("Content-Type") == "application/json":
        assert answer.headers["Content-Type"].startswith("application/json")
        assert answer.json()["message"]
        assert answer.json().get("code", 3) == 3
    else:
        assert answer.headers["Content-Type"].startswith("application/x-protobuf")
        status = status_pb2.Status.FromString(answer.body)
        assert status.message and status.code in (0, 3)
    server.assert_alive()


@pytest.mark.parametrize("depth", [100, 20_000])
@pytest.mark.parametrize("form", ["resource", "span", "json"])
def test_deep_values_are_refused_and_stored_nowhere(server, ledger, depth, form):
    trace_id = ledger.random.randbytes(16)
    if form == "json":
        answer = post(server, deep_json(depth, trace_id=trace_id.hex()), JSON)
        count = int(answer.json().get("partialSuccess", {}).get("rejectedSpans", 0))
    else:
        answer = post(server, deep_protobuf(depth, form == "resource", trace_id))
        count = rejected(answer)[0] if answer.status == 200 else 0
    assert (answer.status, count) == ((400, 0) if form == "json" else (200, 1)), answer
    assert server.trace_spans(trace_id.hex()) == []
    server.assert_alive()


def test_unknown_json_is_skipped_at_any_depth(server):
    body = b'{"x":' + b"[" * 200_000 + b"]" * 200_000 + b"}"
    assert post(server, body, JSON).status == 200
    server.assert_alive()


@pytest.mark.parametrize("form", ["protobuf", "json", "a lone surrogate"])
@pytest.mark.parametrize("flushed", [False, True])
def test_text_that_is_no_utf8_is_stored_with_replacements(server, ledger, form, flushed):
    """Senders cut strings to a length, in the middle of a character."""
    trace_id, body = batch_of(ledger, spans=1, text="cafPLACE")
    if form == "protobuf":
        answer = post(server, body.SerializeToString().replace(b"PLACE", b"\xc3\xff\xff\xff\xff"))
        mended = "caf" + "\ufffd" * 5
    else:
        text = b'"caf\\ud800"' if form == "a lone surrogate" else b'"caf\xc3"'
        answer = post(server, json_around(b'{"stringValue":' + text + b"}", trace_id), JSON)
        mended = "caf\ufffd"
    assert answer.status == 200 and answer.text in ("", "{}"), answer
    if flushed:
        server.flush()
    assert len(server.trace_spans(trace_id)) == 1
    name = "text" if form == "protobuf" else "k"
    assert trace_id in server.found_ids(f'{{ span.{name} = "{mended}" }}')


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_json_in_other_encodings(server, ledger, encoding):
    trace_id, span_id = ledger.random.randbytes(16).hex(), ledger.random.randbytes(8).hex()
    text = json.dumps(json_body(json_span(trace_id, span_id, name="naïve 🚀")), ensure_ascii=False)
    assert post(server, f"\ufeff{text}".encode(encoding), JSON).status == 200
    assert trace_id in server.found_ids('{ name = "naïve 🚀" }', limit=100)


def test_json_of_old_senders(server, ledger):
    """With instrumentation libraries, ids in base64 and enums by name, as protobuf's own JSON has them."""
    trace_id, span_id = ledger.random.randbytes(16), ledger.random.randbytes(8)
    fields = json_span(base64.b64encode(trace_id).decode(), base64.b64encode(span_id).decode(),
                       kind="SPAN_KIND_SERVER")
    body = {"resourceSpans": [{"instrumentationLibrarySpans": [
        {"instrumentationLibrary": {"name": "old"}, "spans": [fields]}]}]}
    answer = post(server, json.dumps(body).encode(), JSON)
    assert answer.status == 200 and answer.json() == {}
    assert server.trace_spans(trace_id.hex()) == [span_id.hex()]
    assert server.found_ids('{ instrumentation:name = "old" && kind = server }') == [trace_id.hex()]


@pytest.mark.parametrize("content_type", ["text/plain", "application/xml", "", "application/grpc",
                                          "application/x-www-form-urlencoded"])
def test_an_unknown_content_type_is_415(server, content_type):
    assert post(server, GOOD, {"Content-Type": content_type}).status == 415


@pytest.mark.parametrize("coding", ["br", "gzip, gzip", "nonsense"])
def test_an_unknown_coding_is_415_with_those_that_are_known(server, coding):
    answer = post(server, GOOD, {"Content-Encoding": coding})
    assert answer.status == 415 and "snappy" in answer.headers["Accept-Encoding"]


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE", "PATCH"])
def test_another_method_is_405(server, method):
    assert http(method, server.otlp_http).status == 405


@pytest.mark.parametrize("path", ["/", "/v1/traces/", "/v2/traces", "/api/v2/spans"])
@pytest.mark.parametrize("port", ["grpc_port", "otlp_http_port"])
def test_what_is_no_otlp_is_told_what_belongs_where(server, path, port):
    url = f"http://{server.host}:{getattr(server, port)}{path}"
    before = server.metric("clew_distributor_requests_refused_total")
    answer = http("POST", url, b"[]", {"Content-Type": "text/plain"})
    assert answer.status == 404 and "POST /v1/traces" in answer.text, answer
    assert http("GET", url).status == 404
    assert server.metric("clew_distributor_requests_refused_total") == before + 2


@pytest.mark.parametrize("signal", ["metrics", "profiles"])
def test_other_signals_are_refused_in_their_form(server, signal):
    url = server.otlp_http.replace("traces", signal)
    answer = http("POST", url, b"{}", JSON)
    assert answer.status == 404 and "only stores traces" in answer.json()["message"]
    answer = http("POST", url, b"", PROTOBUF)
    assert answer.status == 404
    assert "only stores traces" in status_pb2.Status.FromString(answer.body).message


def test_ports_for_others_never_answer_200_to_otlp(server):
    for port in (server.http_port, server.rpc_port):
        for path in ("/v1/traces", "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
                     "/tempopb.StreamingQuerier/Nope", "/clew.shard.v1.ShardService/Nope"):
            answer = http("POST", f"http://{server.host}:{port}{path}", GOOD, PROTOBUF)
            assert 400 <= answer.status < 500, (port, path, answer)


def test_bodies_over_the_limit_are_413(server):
    # Answered before all was sent; unlike urllib, this client reads the answer then.
    noise = Ledger(server).random.randbytes(1 << 20)
    for body, headers in [(noise * 3, PROTOBUF), (b" " * (3 << 20), JSON),
                          (iter([noise] * 3), PROTOBUF), (noise * 100, PROTOBUF)]:
        answer = requests.post(server.otlp_http, data=body, headers=headers, timeout=120)
        assert answer.status_code == 413, answer.text
        assert "Retry-After" not in answer.headers
    server.assert_alive()


@pytest.mark.parametrize("coding", ["gzip", "zstd"])
def test_bombs_are_413_and_cheap(server, coding):
    plain = b"\0" * (1 << 29)
    body = gzip.compress(plain, 6) if coding == "gzip" else CODINGS["zstd"](plain)
    before = server.metric("process_resident_memory_bytes")
    for _ in range(5):
        assert post(server, body, {"Content-Encoding": coding}).status == 413
    assert server.metric("process_resident_memory_bytes") - before < 300e6
    server.assert_alive()


def test_a_bomb_of_bombs(server):
    body = gzip.compress(gzip.compress(gzip.compress(b"\0" * (1 << 28))))
    assert post(server, body, {"Content-Encoding": "gzip"}).status == 400
    server.assert_alive()


# --- partial success -----------------------------------------------------------------------------

BAD_IDS = {
    "a zero trace id": (b"\0" * 16, b"12345678"),
    "no trace id": (b"", b"12345678"),
    "a short trace id": (b"1" * 15, b"12345678"),
    "a long trace id": (b"1" * 17, b"12345678"),
    "a huge trace id": (b"1" * 100_000, b"12345678"),
    "a zero span id": (b"1" * 16, b"\0" * 8),
    "no span id": (b"1" * 16, b""),
    "a short span id": (b"1" * 16, b"1234567"),
    "a long span id": (b"1" * 16, b"123456789"),
}


@pytest.mark.parametrize("name", BAD_IDS)
@pytest.mark.parametrize("protocol", ["http", "json", "grpc"])
def test_a_bad_span_is_counted_and_its_batch_is_kept(server, ledger, name, protocol):
    bad_trace, bad_span = BAD_IDS[name]
    good_trace, message = batch_of(ledger, spans=2)
    message.resource_spans[0].scope_spans[0].spans.insert(1, span(bad_trace, bad_span))
    if protocol == "grpc":
        partial = ledger.stub.Export(message).partial_success
        count, text = partial.rejected_spans, partial.error_message
    elif protocol == "http":
        count, text = rejected(post(server, message.SerializeToString()))
    else:
        spans = [json_span(each.trace_id.hex(), each.span_id.hex())
                 for each in message.resource_spans[0].scope_spans[0].spans]
        answer = post(server, json.dumps(json_body(*spans)).encode(), JSON)
        assert answer.status == 200, answer
        partial = answer.json()["partialSuccess"]
        assert isinstance(partial["rejectedSpans"], str), "64-bit integers are strings"
        count, text = int(partial["rejectedSpans"]), partial["errorMessage"]
    assert count == 1 and text
    assert len(text) < 10_000
    assert len(server.trace_spans(good_trace)) == 2


@pytest.mark.parametrize("bad", ["zz" * 16, "12", "%%", "🚀" * 8, "0" * 31])
def test_bad_hex_in_json(server, ledger, bad):
    """An id that is no hex is refused alone or with its request, and stored nowhere."""
    good = ledger.random.randbytes(16).hex()
    body = json_body(json_span(good, "12" * 8), json_span(bad, "34" * 8))
    answer = post(server, json.dumps(body).encode(), JSON)
    if answer.status == 200:
        assert int(answer.json()["partialSuccess"]["rejectedSpans"]) == 1
        assert server.trace_spans(good) == ["12" * 8]
    else:
        assert answer.status == 400, answer
        assert server.trace_spans(good) == []


def test_only_bad_spans_are_all_counted(server, ledger):
    message = request([span(b"\0" * 16, b"12345678")] * 7)
    assert rejected(post(server, message.SerializeToString()))[0] == 7
    before = server.metric("clew_distributor_spans_received_total")
    assert ledger.stub.Export(message).partial_success.rejected_spans == 7
    assert server.metric("clew_distributor_spans_received_total") >= before


def test_a_span_over_its_limit_is_rejected_alone(server, ledger):
    good_trace, message = batch_of(ledger, spans=2)
    large = span(ledger.random.randbytes(16), b"12345678", text="x" * 1_100_000)
    message.resource_spans[0].scope_spans[0].spans.append(large)
    count, text = rejected(post(server, message.SerializeToString()))
    assert count == 1 and text
    assert len(server.trace_spans(good_trace)) == 2


# --- CORS ----------------------------------------------------------------------------------------


def test_a_browser_may_send(server, ledger):
    origin = {"Origin": "http://localhost:5173"}
    preflight = http("OPTIONS", server.otlp_http, headers={
        **origin, "Access-Control-Request-Method": "POST",
        "Access-Control-Request-Headers": "content-type,x-scope-orgid"})
    assert preflight.status == 200
    assert preflight.headers["Access-Control-Allow-Origin"] == origin["Origin"]
    # navigator.sendBeacon sends with credentials.
    assert preflight.headers["Access-Control-Allow-Credentials"] == "true"
    assert "POST" in preflight.headers["Access-Control-Allow-Methods"].upper()
    allowed = preflight.headers["Access-Control-Allow-Headers"].lower()
    assert allowed == "*" or "content-type" in allowed
    answer = post(server, GOOD, origin)
    assert answer.headers["Access-Control-Allow-Origin"] == origin["Origin"]
    assert answer.headers["Access-Control-Allow-Credentials"] == "true"
    # The page has to read why it was refused, too.
    refused = post(server, b"\xff", origin)
    assert refused.status == 400 and "Access-Control-Allow-Origin" in refused.headers


def test_origins_can_be_limited(clew):
    server = clew("distributor.cors_origins=[https://*.example]")
    def allowed(origin):
        answer = http("OPTIONS", server.otlp_http, headers={
            "Origin": origin, "Access-Control-Request-Method": "POST"})
        return answer.headers.get("Access-Control-Allow-Origin")

    assert allowed("https://shop.example") == "https://shop.example"
    assert allowed("https://evil.test") is None


# --- gRPC ----------------------------------------------------------------------------------------


def test_grpc_with_gzip(server, ledger):
    trace_id, message = batch_of(ledger)
    channel = grpc.insecure_channel(server.otlp_grpc, compression=grpc.Compression.Gzip)
    stub = trace_service_pb2_grpc.TraceServiceStub(channel)
    answer = stub.Export(message, metadata=[("x-anything", "y"), ("x-bin-bin", b"\0\xff")])
    assert answer.partial_success.rejected_spans == 0
    assert len(server.trace_spans(trace_id)) == 3
    channel.close()


def connections_to(address):
    """The ports of clients that are connected to a local address."""
    wanted = f":{int(address.rpartition(':')[2]):04X}"
    tables = [Path(f"/proc/net/{name}").read_text(encoding="ascii") for name in ("tcp", "tcp6")]
    rows = [line.split() for table in tables for line in table.splitlines()]
    return {row[1] for row in rows if row[2].endswith(wanted) and row[3] == "01"}


def test_grpc_clients_connect_anew_and_lose_nothing(clew):
    """Or a distributor that was added would never be sent anything."""
    server = clew("distributor.connection_age_max=500ms")
    ledger = Ledger(server)
    seen, until = set(), time.monotonic() + 60
    while len(seen) < 4:
        assert time.monotonic() < until, "the connection stays"
        # No retry anywhere: not one export may fail.
        assert ledger.send(ledger.batch(traces=1, spans=1))
        seen |= connections_to(server.otlp_grpc)
    ledger.verify_many()


def test_http_clients_connect_anew_and_lose_nothing(clew):
    server = clew("distributor.connection_age_max=500ms")
    ledger = Ledger(server)
    seen, until = set(), time.monotonic() + 60
    with requests.Session() as session:
        while len(seen) < 4:
            assert time.monotonic() < until, "the connection stays"
            message = ledger.batch(traces=1, spans=1)
            # requests does not send a body again whose connection ended under it.
            answer = session.post(server.otlp_http, data=message.SerializeToString(), headers=PROTOBUF, timeout=120)
            assert answer.status_code == 200
            (sent,) = message.resource_spans[0].scope_spans[0].spans
            ledger.acked[sent.trace_id.hex()] = {sent.span_id.hex()}
            seen |= connections_to(server.otlp_grpc.rpartition(":")[0] + f":{server.otlp_http_port}")
    ledger.verify_many()


def raw_grpc(server, body, method="Export", service="TraceService", **more):
    with grpc.insecure_channel(server.otlp_grpc) as channel:
        path = f"/opentelemetry.proto.collector.trace.v1.{service}/{method}"
        return channel.unary_unary(path)(body, timeout=120, **more)


@pytest.mark.parametrize("name", [
    name for name, (_, headers) in MALFORMED.items() if not headers])
def test_grpc_refuses_what_can_never_succeed(server, name):
    with pytest.raises(grpc.RpcError) as error:
        raw_grpc(server, MALFORMED[name][0])
    assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT, error.value.details()
    assert error.value.details()
    server.assert_alive()


def test_grpc_refuses_what_is_too_large(server):
    with pytest.raises(grpc.RpcError) as error:
        raw_grpc(server, b"\0" * (3 << 20))
    # Codes that clients retry would send it for ever.
    assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT, error.value.details()
    with pytest.raises(grpc.RpcError) as error:
        raw_grpc(server, b"\0" * (64 << 20), compression=grpc.Compression.Gzip)
    assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT, error.value.details()
    server.assert_alive()


def test_grpc_does_not_know_other_methods(server):
    for method, service in [("Nope", "TraceService"), ("Export", "LogsService")]:
        with pytest.raises(grpc.RpcError) as error:
            raw_grpc(server, b"", method, service)
        assert error.value.code() == grpc.StatusCode.UNIMPLEMENTED


# --- slow senders and idle connections -----------------------------------------------------------


def begin(server, announced, sent, port=None):
    """A connection whose request stops inside its body."""
    connection = socket.create_connection((server.host, port or server.otlp_http_port), timeout=60)
    head = (f"POST /v1/traces HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-protobuf\r\n"
            f"Content-Length: {announced}\r\n\r\n")
    connection.sendall(head.encode() + bytes(sent))
    return connection


def test_stalled_uploads_keep_nobody_else_out(clew):
    server = clew("distributor.body_stall_max=60s")
    ledger = Ledger(server)
    stalled = [begin(server, 30 << 20, 20 << 20) for _ in range(3)]
    stalled += [begin(server, 1 << 20, 200 << 10) for _ in range(100)]
    eventually(lambda: server.metric("clew_distributor_inflight_bytes") >= (60 << 20) + 100 * (200 << 10), 60)
    for _ in range(20):
        assert ledger.send(ledger.batch())
        trace_id, message = batch_of(ledger)
        assert rejected(post(server, message.SerializeToString())) == (0, "")
        assert len(server.trace_spans(trace_id)) == 3
    for connection in stalled:
        connection.close()
    ledger.verify()


def test_a_sender_that_stops_is_told_to_come_again(clew):
    server = clew("distributor.body_stall_max=200ms")
    with begin(server, 1_000, 100) as connection:
        answer = connection.recv(10_000).decode("latin-1").lower()
    assert answer.startswith("http/1.1 503 ") and "retry-after: 1" in answer


def test_the_connection_that_is_idle_for_longest_makes_room(clew):
    server = clew("server.idle_connections_max=2")
    ask = f"POST /v1/traces HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{{}}"

    def answered(connection):
        connection.sendall(ask.encode())
        return connection.recv(10_000).startswith(b"HTTP/1.1 200 ")

    address = (server.host, server.otlp_http_port)
    first, second, third = [socket.create_connection(address, timeout=60) for _ in range(3)]
    assert answered(second) and answered(third)
    assert first.recv(1) == b"", "it never sent anything"
    assert answered(second) and answered(third)
    for connection in (first, second, third):
        connection.close()


# --- overload ------------------------------------------------------------------------------------


def test_over_the_rate_a_sender_is_told_when_to_come_again(clew):
    server = clew("distributor.tenant_rate_bytes=10", "distributor.tenant_burst_bytes=20000")
    ledger = Ledger(server)
    body = request([span(b"r" * 16, b"12345678", text="x" * 8_000)])
    answers = [post(server, body.SerializeToString()) for _ in range(10)]
    assert answers[0].status == 200
    refused = [answer for answer in answers if answer.status != 200]
    assert refused and {answer.status for answer in refused} == {429}
    assert all(int(answer.headers["Retry-After"]) >= 1 for answer in refused)
    assert "RATE_LIMITED" in status_pb2.Status.FromString(refused[0].body).message
    with pytest.raises(grpc.RpcError) as error:
        ledger.stub.Export(body)
    assert error.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    details = dict(error.value.trailing_metadata())["grpc-status-details-bin"]
    assert b"google.rpc.RetryInfo" in details


def test_without_a_bucket_heads_fill_senders_wait_and_nothing_is_lost(clew):
    server = clew("ingester.head_bytes_max=8MiB", "ingester.flush.bytes_max=4MiB")
    server.errors_expected = True
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    bucket = server.data / "bucket"
    away = server.data / "away"
    away.write_text("no folder")
    exchange(bucket, away)
    code = None
    for number in range(300):
        message = ledger.batch(traces=20, number=number)
        for each in message.resource_spans[0].scope_spans[0].spans:
            each.attributes.add(key="padding").value.string_value = "p" * 500
        try:
            ledger.stub.Export(message, timeout=120)
        except grpc.RpcError as error:
            code = error.code()
            details = dict(error.trailing_metadata()).get("grpc-status-details-bin", b"")
            break
        for each in message.resource_spans[0].scope_spans[0].spans:
            ledger.acked.setdefault(each.trace_id.hex(), set()).add(each.span_id.hex())
    assert code == grpc.StatusCode.RESOURCE_EXHAUSTED, code
    assert b"google.rpc.RetryInfo" in details
    answer = post(server, message.SerializeToString())
    assert answer.status == 429 and int(answer.headers["Retry-After"]) >= 1
    ledger.verify_search(10)
    exchange(bucket, away)
    away.unlink()
    server.flush()
    assert ledger.send(ledger.batch(), timeout=120)
    ledger.verify()
