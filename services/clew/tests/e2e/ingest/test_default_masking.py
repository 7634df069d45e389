"""Without any setting, secrets are masked on every way in, and ordinary telemetry stays as it is."""

import json
import lzma
import pathlib
import re
import struct

import jaeger_server as jaeger
from harness import free_ports, http
from log_records import SPAN, TRACE, post, record, send
from zipkin_server import NOW, call

TESTS = pathlib.Path(__file__).parents[2]
RECORDINGS = [*(TESTS.parents[2] / "loadtest/shop/recordings").glob("*/*.pb.xz"), *(TESTS / "recorded").glob("*.pb.xz")]
SENT, MASKED = (f"cannot connect to postgres://shop:{password}@db/shop" for password in ("hunter2", "***"))
HEADER = "http.request.header.authorization"


def otlp_request(trace_id):
    header = {"key": HEADER, "value": {"arrayValue": {"values": [{"stringValue": "Custom hunter2"}]}}}
    password = {"key": "db.password", "value": {"stringValue": "hunter2 and more"}}
    span = {"traceId": trace_id, "spanId": SPAN, "name": "pay", "startTimeUnixNano": NOW * 1000,
            "endTimeUnixNano": NOW * 1000 + 1, "attributes": [header, password],
            "status": {"code": 2, "message": SENT}}
    return {"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}


def zipkin_request(trace_id):
    annotation = {"timestamp": NOW, "value": 'login: {"x-api-key":"hunter2"}'}
    span = {"traceId": trace_id, "id": "1", "timestamp": NOW, "tags": {"error": SENT, HEADER: "hunter2"}}
    return json.dumps([span | {"annotations": [annotation]}]).encode()


def jaeger_request(trace_id):
    def text(number, value):
        return struct.pack(">bhi", 11, number, len(value)) + value.encode()

    def list_of_one(number, fields):
        return struct.pack(">bhbi", 15, number, 12, 1) + fields + b"\0"

    span = b"".join(struct.pack(">bhq", 10, *field) for field in ((1, trace_id), (3, 1), (8, NOW)))
    span += list_of_one(10, text(1, "note") + text(3, SENT))
    return b"\x0c\0\x01" + text(1, "shop") + b"\0" + list_of_one(2, span) + b"\0"


def matches(server):
    series = r'^clew_distributor_redaction_matches_total\{rule="(.*)"\} (\d+)'
    return {rule: int(count) for rule, count in re.findall(series, server.get("/metrics").text, re.MULTILINE)}


def test_secrets_are_masked_on_every_way_in(clew):
    (port,) = free_ports(1)
    server = jaeger.start(clew, "zipkin.enabled=true", f"zipkin.addr=127.0.0.1:{port}")
    server.zipkin_port = port
    assert post(server, "traces", otlp_request(TRACE)).status == 200
    assert send(server, record(SENT)).status == 200
    assert call(server, "spans", zipkin_request("2")).status == 202
    assert jaeger.post(server, jaeger_request(3)).status == 202
    assert http("POST", f"{server.url}/api/import", zipkin_request("4")).status == 200
    for trace_id, messages in ((TRACE, 2), ("2", 1), ("3", 1), ("4", 1)):
        stored = server.get(f"/api/traces/{trace_id}", {"Accept": "application/protobuf"}).text
        assert ("hunter2" in stored, stored.count(MASKED)) == (False, messages), trace_id


def test_recordings_of_real_programs_stay_as_they_are(clew):
    server = clew()
    assert len(RECORDINGS) > 50
    for path in RECORDINGS:
        signal = "logs" if path.name == "logs.pb.xz" else "traces"
        assert post(server, signal, lzma.decompress(path.read_bytes())).status == 200, path
        assert matches(server) == {"mask tokens": 0, "mask url-passwords": 0}, path
    assert post(server, "traces", otlp_request(TRACE)).status == 200
    assert matches(server) == {"mask tokens": 2, "mask url-passwords": 1}
