"""On every route, a client can have an error instead of a partial response. Those without a mark get it by default."""

import json
import time

import grpc
import pytest

import streaming
from damage import deleted, two_blocks
from grafana import GRAFANA, TRACE, send_trace
from harness import free_ports, http

STRICT, ALERT = {"x-clew-allow-partial": "false"}, {"fromalert": "true"}
ALLOW = {"x-clew-allow-partial": "true"}
COUNT = "{} | count_over_time()"


@pytest.fixture(scope="module")
def damaged(clew_of_module):
    """A server that has lost one of its blocks."""
    server, _, lost, block = two_blocks(clew_of_module)
    deleted(block)
    names = ("jaeger.grpc_addr", "jaeger.thrift_http_addr", "jaeger.query_addr", "zipkin.addr")
    server.addresses = {name: f"127.0.0.1:{port}" for name, port in zip(names, free_ports(4), strict=True)}
    server.settings += ["jaeger.enabled=true", "zipkin.enabled=true", *map("=".join, server.addresses.items())]
    server.lost_trace = min(lost.acked)
    send_trace(server.start())
    return server


def check_policies(get, marked=({},)):
    """`marked` are the clients that see a mark on this route."""
    for headers in (*marked, ALLOW, GRAFANA | ALLOW, ALERT | ALLOW):
        answer = get(headers)
        assert answer.status == 200 and "X-Clew-Partial" in answer.headers, answer
    for headers in (STRICT, ALERT, *(client for client in ({}, GRAFANA) if client not in marked)):
        answer = get(headers)
        assert answer.status == 503 and "is incomplete" in answer.text and "Retry-After" in answer.headers, answer
    assert get({"x-clew-allow-partial": "maybe"}).status == 400


@pytest.mark.parametrize(
    ("path", "parameters"),
    [
        (f"/api/traces/{TRACE.hex()}", {}),
        (f"/api/v2/traces/{TRACE.hex()}", {}),
        (f"/api/v2/traces/{TRACE.hex()}/outline", {}),
        ("/api/search", {"q": "{}"}),
        ("/api/v2/search/tags", {}),
        ("/api/search/tag/text/values", {}),
        ("/api/metrics/query", {"q": COUNT}),
        ("/api/metrics/query_range", {"q": COUNT}),
        ("/api/errors", {}),
        ("/api/changes", {}),
        ("/api/diagnose", {}),
        ("/prometheus/api/v1/query_range", {"query": "rate(traces_spanmetrics_calls_total[5m])", "step": 60}),
    ],
)
def test_routes_of_the_api_port(damaged, path, parameters):
    now = int(time.time())
    marked = {f"/api/traces/{TRACE.hex()}": (), f"/api/v2/traces/{TRACE.hex()}": ({}, GRAFANA)}.get(path, ({},))
    window = {"start": now - 900, "end": now + 120}
    check_policies(lambda headers: damaged.get(path, headers=headers, **window, **parameters), marked)


@pytest.mark.parametrize(
    ("port", "path", "marked"),
    [
        ("jaeger.query_addr", "services", ({},)),
        ("jaeger.query_addr", "v3/services", ()),
        ("jaeger.query_addr", f"v3/traces/{TRACE.hex()}", ()),
        ("zipkin.addr", "v2/services", ()),
        ("zipkin.addr", f"v2/trace/{TRACE.hex()}", ()),
    ],
)
def test_routes_of_other_ports(damaged, port, path, marked):
    url = f"http://{damaged.addresses[port]}/api/{path}"
    check_policies(lambda headers: http("GET", url, headers=headers), marked)


def test_jaegers_ui_gets_an_error(damaged):
    url = f"http://{damaged.addresses['jaeger.query_addr']}/api/traces/{TRACE.hex()}"
    assert http("GET", url).json()["errors"]
    assert http("GET", url, headers={"User-Agent": "Mozilla/5.0"}).status == 503


def test_streams(damaged):
    address, now = f"{damaged.host}:{damaged.http_port}", time.time_ns()
    metrics = {"query": COUNT, "start": now - 900 * 10**9, "end": now}
    for method, fields in [("SearchTagsV2", {}), ("MetricsQueryRange", metrics), ("MetricsQueryInstant", metrics)]:
        for headers in (ALLOW, {"x-clew-fields": "all"}):
            assert streaming.Client(address, tuple(headers.items()))(method, **fields)
        for headers in ({}, ALERT):
            with pytest.raises(grpc.RpcError, match="is incomplete"):
                streaming.Client(address, tuple(headers.items()))(method, **fields)


def test_tools_of_assistants(damaged):
    for name, arguments in [("search_traces", {"query": "{}"}), ("trace_outline", {"trace_id": TRACE.hex()})]:
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}
        for policy in ({}, STRICT):
            headers = {"Content-Type": "application/json", **policy}
            answer = http("POST", f"{damaged.url}/api/mcp", json.dumps(call).encode(), headers)
            assert bool(answer.json()["result"].get("isError")) == bool(policy), answer


def test_grafana_does_not_take_an_unreadable_trace_for_an_unknown_one(damaged):
    path = f"/api/v2/traces/{damaged.lost_trace}"
    assert damaged.get(path).json()["status"] == "PARTIAL"
    assert damaged.get(path, headers={**GRAFANA, "Accept": "application/protobuf"}).status == 503
