"""A value that many items share is sent once, so it must cost memory once: on the way in, and in every route."""

import json
import struct
import time
from collections.abc import Callable
from typing import Any

import pytest

from harness import Clew, Json, http
from routes import MIB, QUERIES, TRACE_ID, bounded_memory, query, receive_head, start, total
from trace_files import attributes, dump

# With a copy for each item, a value would take 150 MB.
ITEMS, LARGE = 600, "x" * (MIB // 4)

# The large field of each case, in the resource and in the scope.
OTLP_FIELDS: dict[str, tuple[Json, Json]] = {
    **{name: ({"resource": {"attributes": attributes(**{"service.name": "shop", name: LARGE})}}, {})
       for name in ("service.name", "service.namespace", "service.version", "deployment.environment", "host.name")},
    "resource key": ({"resource": {"attributes": attributes(**{"service.name": "shop", LARGE: "a"})}}, {}),
    "resource schema": ({"schemaUrl": LARGE}, {}),
    "scope name": ({}, {"scope": {"name": LARGE}}),
    "scope version": ({}, {"scope": {"version": LARGE}}),
    "scope attribute": ({}, {"scope": {"attributes": attributes(note=LARGE)}}),
    "scope schema": ({}, {"schemaUrl": LARGE}),
}


def post(url: str, tenant: str, body: bytes, media_type: str = "application/json") -> None:
    response = http("POST", url, body, {"Content-Type": media_type, "X-Scope-OrgID": tenant})
    assert response.status in (200, 202), response


def spans(count: int) -> list[Json]:
    return [{"traceId": TRACE_ID, "spanId": f"{number + 1:016x}", "name": "work", "kind": 2, "status": {"code": 2},
             "startTimeUnixNano": time.time_ns() - 120 * 10**9, "endTimeUnixNano": time.time_ns() - 119 * 10**9}
            for number in range(count)]


def send_spans(server: Clew, tenant: str, field: str) -> None:
    resource, scope = OTLP_FIELDS[field]
    post(server.otlp_http, tenant,
         dump({"resourceSpans": [resource | {"scopeSpans": [scope | {"spans": spans(ITEMS)}]}]}))


def send_logs(server: Clew, tenant: str, field: str) -> None:
    """Half of the records have no span of their own."""
    resource, scope = OTLP_FIELDS[field]
    records = [{"traceId": TRACE_ID, "spanId": f"{1 + number % 2:016x}", "severityNumber": 17,
                "timeUnixNano": time.time_ns() - 120 * 10**9, "body": {"stringValue": str(number)}}
               for number in range(1_000)]
    post(server.otlp_http, tenant, dump({"resourceSpans": [{"scopeSpans": [{"spans": spans(1)}]}]}))
    post(server.otlp_http.replace("traces", "logs"), tenant,
         dump({"resourceLogs": [resource | {"scopeLogs": [scope | {"logRecords": records}]}]}))


def send_jaeger(server: Any, tenant: str, field: str) -> None:
    def text(number: int, value: str) -> bytes:
        return struct.pack(">bhi", 11, number, len(value)) + value.encode()

    def structs(number: int, items: list[bytes]) -> bytes:
        return struct.pack(">bhbi", 15, number, 12, len(items)) + b"".join(item + b"\0" for item in items)

    half, micros = int(TRACE_ID[:16], 16), time.time_ns() // 1_000 - 120 * 10**6
    items = [b"".join(struct.pack(">bhq", 10, *pair) for pair in ((1, half), (2, half), (3, number + 1), (8, micros)))
             for number in range(ITEMS)]
    process = text(1, LARGE) if field == "service" else text(1, "shop") + structs(2, [text(1, "a") + text(3, LARGE)])
    post(f"http://127.0.0.1:{server.ports['jaeger.thrift_http_addr']}/api/traces", tenant,
         b"\x0c\0\x01" + process + b"\0" + structs(2, items) + b"\0", "application/x-thrift")


def import_jaeger(server: Clew, tenant: str, field: str) -> None:
    process = {"serviceName": LARGE if field == "service" else "shop",
               "tags": [{"key": "a", "type": "string", "value": "b" if field == "service" else LARGE}]}
    items = [{"traceID": TRACE_ID, "spanID": f"{number + 1:016x}", "operationName": "work", "processID": "p",
              "startTime": time.time_ns() // 1_000 - 120 * 10**6, "duration": 1} for number in range(ITEMS)]
    trace = {"traceID": TRACE_ID, "spans": items, "processes": {"p": process}}
    post(f"{server.url}/api/import", tenant, json.dumps({"data": [trace]}).encode())


# Zipkin shares nothing between spans.
CASES = [*((send, field) for send in (send_spans, send_logs) for field in OTLP_FIELDS),
         *((send, field) for send in (send_jaeger, import_jaeger) for field in ("service", "tag"))]
SAMPLE = {(send_logs, "service.name"), (send_logs, "scope name"), (send_spans, "service.name"), (send_jaeger, "tag")}


@pytest.fixture(scope="module")
def server(clew_of_module: Callable[..., Clew]) -> Clew:
    return start(clew_of_module)


@pytest.mark.parametrize(("send", "field"), [
    pytest.param(*case, id=f"{case[0].__name__} {case[1]}", marks=() if case in SAMPLE else pytest.mark.long)
    for case in CASES])
def test_a_large_shared_field_is_not_copied_for_each_item(
    server: Clew, send: Callable[[Clew, str, str], None], field: str
) -> None:
    tenant, head = f"t{CASES.index((send, field))}", total(server, "clew_ingester_head_bytes")
    with bounded_memory(server):
        send(server, tenant, field)
    assert total(server, "clew_ingester_head_bytes") - head < 8 * MIB
    for _ in ("in the head", "in a block"):
        for route in QUERIES:
            with bounded_memory(server), query(server, route, tenant) as stream, receive_head(stream) as response:
                body = response.read()
            assert response.status < 500 or b"of memory" in body, (route, body[:300])
        with bounded_memory(server):
            server.flush()
