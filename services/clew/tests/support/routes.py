"""Requests for every route of every public port, and a check of the memory that they take."""

import contextlib
import re
import socket
import time
import urllib.parse
from http.client import HTTPResponse
from pathlib import Path

from cluster import wait_until
from harness import free_ports
from trace_files import dump

MIB = 1 << 20
TRACE_ID = "1" * 32
PORTS = {
    "Api": ["http_addr"], "Otlp": ["otlp_grpc_addr", "otlp_http_addr"], "JaegerQuery": ["jaeger.query_addr"],
    "JaegerCollector": ["jaeger.grpc_addr", "jaeger.thrift_http_addr"], "Zipkin": ["zipkin.addr"]}
LINES = [line.split() for line in (Path(__file__).parents[1] / "routes.txt").read_text().splitlines()]
# These read no spans, or have a test of their own below.
NO_QUERIES = {"/", "/{*page}", "/api/archive/{id}", "/api/echo", "/api/openapi.yaml", "/api/status/buildinfo",
              "/api/incidents/{id}", "/api/mutes", "/api/receivers",
              "/api/alert-rules", "/api/alert-rules/{name}", "/api/boards/{name}", "/api/documents", "/api/markers",
              "/api/markers/{name}", "/api/pins", "/api/pins/{kind}/{id}", "/api/search/translate",
              "/api/failure-rules/{name}", "/api/sampling", "/api/slos/{name}", "/tempopb.StreamingQuerier/{*method}"}
QUERIES = [(PORTS[kind][0], path) for kind, path, get, _ in LINES
           if get == "GET=Tenant(Read)" and path not in NO_QUERIES]
SELECT = "{} | select(instrumentation:name)"
SERIES = "traces_spanmetrics_calls_total"
API_PARAMETERS = {
    "/api/search": {"q": SELECT, "spss": 100}, "/api/export": {"q": SELECT},
    "/api/operation-tree": {"service": "shop"}, "/api/slo-preview": {"service": "shop", "target": 99},
    "/api/alert-rule-preview": {"query": "{} | rate() by (instrumentation:name) > 0"},
    "/api/release-check": {"service": "shop", "version": "1"},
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
    headers = {"host": "localhost", "x_scope_orgid": tenant, "content_type": media_type,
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


@contextlib.contextmanager
def bounded_memory(server):
    # Resets the peak.
    Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")
    before = server.peak_bytes()
    yield
    assert server.peak_bytes() - before < 96 * MIB
    wait_idle(server)
