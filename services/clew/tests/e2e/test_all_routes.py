"""Walks every route of every public port, so that a new one cannot escape the limits.

A test of the binary keeps `routes.txt` equal to what the routers serve."""

import contextlib
import gzip
import re
import select
import socket
import time
import urllib.parse
from http.client import HTTPResponse
from pathlib import Path

import grpc
import pytest

from cluster import wait_until
from harness import free_ports, http
from trace_files import attributes, dump

MIB = 1 << 20
QUERY_BYTES_MAX = 16 * MIB
LONG = "x" * 100_000
# Each tenant has one small trace, whose scope many formats repeat in every span: 10 MB or 100 MB.
SPAN_COUNTS = {"large": 100, "huge": 1000}
TRACE_ID = "1" * 32
PORTS = {
    "Api": ["http_addr"], "Otlp": ["otlp_grpc_addr", "otlp_http_addr"], "JaegerQuery": ["jaeger.query_addr"],
    "JaegerCollector": ["jaeger.grpc_addr", "jaeger.thrift_http_addr"], "Zipkin": ["zipkin.addr"]}
LINES = [line.split() for line in (Path(__file__).parents[1] / "routes.txt").read_text().splitlines()]
ROUTES = [(port, path) for kind, path, *_ in LINES for port in PORTS[kind]]
# These read no spans, or have a test of their own below.
NO_QUERIES = {"/", "/{*page}", "/api/archive/{id}", "/api/echo", "/api/openapi.yaml", "/api/status/buildinfo",
              "/api/incidents/{id}", "/api/mutes", "/api/receivers",
              "/api/pins", "/api/pins/{kind}/{id}", "/api/search/translate",
              "/api/sampling", "/api/slos/{name}", "/tempopb.StreamingQuerier/{*method}"}
QUERIES = [(PORTS[kind][0], path) for kind, path, get, _ in LINES
           if get == "GET=Tenant(Read)" and path not in NO_QUERIES]
SELECT = "{} | select(instrumentation:name)"
SERIES = "traces_spanmetrics_calls_total"
API_PARAMETERS = {
    "/api/search": {"q": SELECT, "spss": 100}, "/api/export": {"q": SELECT},
    "/api/operation-tree": {"service": "shop"}, "/api/slo-preview": {"service": "shop", "target": 99},
    "/api/sampling/forecast": {"target_percent": 50},
    "/api/metrics": {"q": "{} | rate() by (instrumentation:name)"},
    "/prometheus": {"query": SERIES, "match[]": SERIES, "step": 60}}
BODIES = {
    "/api/mcp": {"jsonrpc": "2.0", "id": 1, "method": "tools/call",
                 "params": {"name": "trace_outline", "arguments": {"trace_id": TRACE_ID}}},
    "/api/v2/traces/diff": {"base": {"traceId": TRACE_ID}, "compare": {"traceId": TRACE_ID}}}


def start(clew, *settings):
    names = [*PORTS["JaegerCollector"], *PORTS["JaegerQuery"], *PORTS["Zipkin"]]
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    server = clew("read_memory_max=32MiB", "querier.concurrent_queries_max=1", "multitenancy_enabled=true",
                  "jaeger.enabled=true", "zipkin.enabled=true", *settings,
                  *(f"{name}=127.0.0.1:{port}" for name, port in ports.items()))
    server.ports = ports | {"http_addr": server.http_port, "otlp_grpc_addr": int(server.otlp_grpc.rsplit(":")[-1]),
                            "otlp_http_addr": urllib.parse.urlsplit(server.otlp_http).port}
    return server


@pytest.fixture(scope="module")
def server(clew_of_module):
    server = start(clew_of_module)
    nanos = time.time_ns() - 120 * 10**9
    for tenant, count in SPAN_COUNTS.items():
        spans = [{"traceId": TRACE_ID, "spanId": f"{number + 1:016x}", "name": "work", "kind": 2, "status": {"code": 2},
                  "startTimeUnixNano": nanos, "endTimeUnixNano": nanos + 1} for number in range(count)]
        request = {"resourceSpans": [{"resource": {"attributes": attributes(**{"service.name": "shop"})},
                                      "scopeSpans": [{"scope": {"name": LONG}, "spans": spans}]}]}
        headers = {"Content-Type": "application/json", "X-Scope-OrgID": tenant}
        assert http("POST", server.otlp_http, dump(request), headers).status == 200
    return server


def target(port, path):
    """The path with parameters that select the trace, in the dialects of all routes of its port."""
    now = int(time.time())
    since, until = (time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at)) for at in (now - 900, now))
    parameters = {
        "http_addr": {"start": now - 900, "end": now},
        "jaeger.query_addr": {"service": "shop", "quantile": 0.9, "query.service_name": "shop", "startTime": since,
                              "endTime": until, "query.start_time_min": since, "query.start_time_max": until},
        "zipkin.addr": {"serviceName": "shop", "traceIds": TRACE_ID, "endTs": now * 1000, "key": "a"}}.get(port, {})
    for prefix, more in API_PARAMETERS.items():
        parameters |= more if port == "http_addr" and path.startswith(prefix) else {}
    values = {"id": TRACE_ID, "*rest": "shop/operations" if "/services/" in path else "instrumentation:name/values",
              "*method": "Search"}
    return re.sub(r"{(.*?)}", lambda name: values.get(name[1], "x"), path) + "?" + urllib.parse.urlencode(parameters)


def send(server, route, method, tenant, body=b"", **headers):
    """Returns the connection, which takes little of a response until it is read."""
    port, path = route
    connection = socket.socket()
    connection.settimeout(60)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65_536)
    connection.connect(("127.0.0.1", server.ports[port]))
    media_type = "application/json"
    if re.match(r"/\w+\.", path):
        media_type = "application/grpc"
    elif port in PORTS["JaegerCollector"]:
        media_type = "application/x-thrift"
    headers = {"host": "clew", "x_scope_orgid": tenant, "content_type": media_type,
               "content_length": len(body)} | headers
    lines = [f"{method} {target(port, path)} HTTP/1.1", *(f"{k.replace('_', '-')}: {v}" for k, v in headers.items())]
    # A server may refuse a body before it has all of it.
    with contextlib.suppress(ConnectionError):
        connection.sendall("\r\n".join([*lines, "", ""]).encode() + body)
    return connection


def query(server, route, tenant):
    body = BODIES.get(route[1])
    return send(server, route, "POST", tenant, dump(body)) if body else send(server, route, "GET", tenant)


def receive_head(connection):
    response = HTTPResponse(connection)
    response.begin()
    return response


def total(server, *names):
    return sum(map(float, re.findall(rf"(?m)^(?:{'|'.join(names)})\b.* (\S+)$", server.get("/metrics").text)))


def wait_idle(server):
    gauges = ["clew_read_memory_bytes", "clew_querier_inflight_queries", "clew_distributor_inflight_bytes"]
    wait_until(lambda: total(server, *gauges) == 0, "all memory and permits are released")


def assert_permit_is_free(server):
    assert server.get("/api/search/tags", {"X-Scope-OrgID": "other"}).status == 200


@contextlib.contextmanager
def bounded_memory(server):
    process = Path(f"/proc/{server.process.pid}")

    def peak():
        return int(re.search(r"VmHWM:\s+(\d+)", (process / "status").read_text())[1]) * 1024

    # Resets the peak.
    (process / "clear_refs").write_text("5")
    before = peak()
    yield
    assert peak() - before < 96 * MIB
    wait_idle(server)


@pytest.mark.parametrize("route", QUERIES, ids=" ".join)
def test_amplifying_data_is_admitted_and_stays_within_the_budget(server, route):
    admitted = total(server, "clew_querier_requests_total")
    with bounded_memory(server), query(server, route, "huge") as connection, receive_head(connection) as response:
        body = response.read()
    assert response.status == 200 or b"of memory" in body, f"add parameters for this route to `target`: {body[:300]}"
    assert len(body) < QUERY_BYTES_MAX or response.chunked
    assert total(server, "clew_querier_requests_total") > admitted


def test_amplifying_data_over_grpc(server):
    # The fields `Query` and `SpansPerSpanSet` of a search.
    request = b"\x42" + bytes([len(SELECT)]) + SELECT.encode() + b"\x48\x64"
    options = [("grpc.max_receive_message_length", 2 * QUERY_BYTES_MAX)]
    with bounded_memory(server), grpc.insecure_channel(f"127.0.0.1:{server.http_port}", options) as channel:
        search = channel.unary_stream("/tempopb.StreamingQuerier/Search")
        messages = search(request, metadata=[("x-scope-orgid", "huge")])
        assert 100 * len(LONG) < max(map(len, messages))


@pytest.mark.parametrize("route", ROUTES, ids=" ".join)
def test_an_amplifying_body_stays_within_the_budget(server, route):
    bomb = gzip.compress(b'["') + gzip.compress(b"x" * MIB) * 200
    with bounded_memory(server), send(server, route, "POST", "other", bomb, content_encoding="gzip") as connection:
        assert connection.recv(5) == b"HTTP/"


@pytest.mark.parametrize("route", QUERIES, ids=" ".join)
def test_an_unread_response_counts_as_memory_but_holds_no_permit(server, route):
    with query(server, route, "large") as connection, receive_head(connection) as response:
        assert_permit_is_free(server)
        # The kernel takes a few megabytes.
        assert total(server, "clew_read_memory_bytes") >= (response.length or 0) - 6 * MIB
    wait_idle(server)


@pytest.mark.parametrize("route", ROUTES, ids=" ".join)
def test_a_client_that_stalls_holds_no_permit_and_one_that_leaves_holds_nothing(server, route):
    for method in ("GET", "POST", "PUT"):
        with send(server, route, method, "large", content_length=100, expect="100-continue") as connection:
            # The server either waits for the body now, or has responded without it.
            assert connection.recv(5) == b"HTTP/"
            assert_permit_is_free(server)
    query(server, route, "large").close()
    wait_idle(server)


def test_every_stalled_body_gets_a_response(clew):
    server = start(clew, "querier.query_timeout=1s", "distributor.body_stall_max=1s")
    with contextlib.ExitStack() as stack:
        stalled = {(method, route): stack.enter_context(send(server, route, method, "a", b"\0", content_length=100))
                   for route in ROUTES for method in ("POST", "PUT")}

        def all_responded():
            readable, *_ = select.select(stalled.values(), [], [], 0)
            waiting = [request for request, connection in stalled.items() if connection not in readable]
            assert not waiting
            return True

        wait_until(all_responded, "every request has a response")
