"""Zipkin's API v2: spans in, and the same spans out."""

import gzip
import json
import subprocess

import pytest

import legacy_clients
from zipkin_server import NOW, call, sort_spans, start

SHORT, LONG = "00000000000000a1", "0b" * 16
WEB, CART = {"serviceName": "Web", "ipv4": "10.0.0.1", "port": 80}, {"serviceName": "cart", "ipv6": "::1"}


def make_span(trace, number, parent, name, local, **more):
    span = {"traceId": trace, "id": f"{number:016x}", "name": name, "timestamp": NOW + number, "duration": 100,
            "localEndpoint": local, **more}
    return span | ({"parentId": f"{parent:016x}"} if parent else {})


TRACES = {
    SHORT: [
        make_span(SHORT, 1, 0, "GET /(a)", WEB, kind="SERVER", duration=900, debug=True, tags={"method": "GET"}),
        make_span(SHORT, 2, 1, "call", WEB, kind="CLIENT", remoteEndpoint={**CART, "ipv4": "10.0.0.2", "port": 1},
                  tags={"peer.service": "cart-v2", "q": 'a="b"'}),
        make_span(SHORT, 2, 1, "add", CART, kind="SERVER", shared=True, tags={"error": ""}),
        make_span(SHORT, 3, 2, "save", CART, annotations=[{"timestamp": NOW + 5, "value": "flushed"},
                                                          {"timestamp": NOW + 6, "value": '"retry":{"n":2}'}]),
    ],
    LONG: [make_span(LONG, 1, 0, "sweep", CART, timestamp=NOW + 120_000_000, duration=5000,
                     tags={"error": "late", "method": "PUT", "otel.scope.name": "cron"})],
}


@pytest.fixture(scope="module", params=["in memory", "in blocks"])
def zipkin(clew_of_module, request):
    server = start(clew_of_module)
    body = gzip.compress(json.dumps(TRACES[SHORT] + TRACES[LONG]).encode())
    sent = call(server, "spans", body, {"Content-Encoding": "gzip"})
    assert (sent.status, sent.text) == (202, "")
    if request.param == "in blocks":
        server.flush()
    return server


def test_spans_come_back_as_they_were_sent(zipkin):
    for trace_id, spans in TRACES.items():
        assert sort_spans(call(zipkin, f"trace/{trace_id.upper()}").json()) == sort_spans(spans)
    assert zipkin.found_ids('{ name = "call" } > { name = "add" && status = error } > { name = "save" }')


@pytest.mark.parametrize("path, expected", [
    ("services", ["Web", "cart"]),
    ("spans?serviceName=web", ["GET /(a)", "call"]),
    ("spans?serviceName=nobody", []),
    ("remoteServices?serviceName=WEB", ["cart", "cart-v2"]),
    ("remoteServices?serviceName=cart", []),
    ("autocompleteValues?key=method", ["GET", "PUT"]),
    ('autocompleteValues?key=a "b"', []),
    pytest.param(f"dependencies?endTs={NOW // 1000 + 600_000}", [{"parent": "Web", "child": "cart", "callCount": 1,
                 "errorCount": 1}], id="dependencies"),
    ("dependencies?endTs=1000&lookback=5000", []),
])
def test_lists(zipkin, path, expected):
    assert call(zipkin, path).json() == expected


def test_autocomplete_keys(zipkin):
    keys = call(zipkin, "autocompleteKeys").json()
    assert {"method", "q"} <= set(keys) and "zipkin.shared" not in keys


@pytest.mark.parametrize("path, expected", [
    ("traces", [LONG, SHORT]),
    ("traces?serviceName=&spanName=all&annotationQuery=&other=1", [LONG, SHORT]),
    ("traces?limit=1", [LONG]),
    ("traces?serviceName=web", [SHORT]),
    ('traces?serviceName=" || true', []),
    ("traces?spanName=get /(a)", [SHORT]),
    ("traces?spanName=get", []),
    ("traces?spanName=.*", []),
    ("traces?serviceName=web&spanName=add", []),
    ("traces?remoteServiceName=Cart", [SHORT]),
    ("traces?annotationQuery=error", [LONG, SHORT]),
    ("traces?annotationQuery=error=late", [LONG]),
    ("traces?annotationQuery=error&serviceName=web", []),
    ("traces?annotationQuery=method = GET and flushed and retry", [SHORT]),
    ("traces?annotationQuery=method=PUT and flushed", []),
    ('traces?annotationQuery=q="b"', []),
    ('traces?annotationQuery=q=a="b"', [SHORT]),
    ("traces?annotationQuery=q", [SHORT]),
    ("traces?annotationQuery=service.name", [LONG, SHORT]),
    ("traces?annotationQuery=otel.scope.name=cron", [LONG]),
    ("traces?minDuration=901", [LONG]),
    ("traces?minDuration=900&maxDuration=900", [SHORT]),
    (f"traces?minDuration=901&maxDuration={2**63}", [LONG]),
    pytest.param(f"traces?endTs={NOW // 1000 + 1000}", [SHORT], id="endTs"),
    pytest.param(f"traces?endTs={NOW // 1000 + 121_000}&lookback=60000", [LONG], id="endTs and lookback"),
    (f"traceMany?traceIds=a1,ff,{LONG},{SHORT},", [SHORT, LONG]),
])
def test_searches(zipkin, path, expected):
    answer = call(zipkin, path)
    assert answer.status == 200, answer
    assert [sort_spans(spans) for spans in answer.json()] == [sort_spans(TRACES[found]) for found in expected]


@pytest.mark.parametrize("path, body, status, cause", [
    ("trace/ff", None, 404, "ff not found"),
    ("trace/xyz", None, 400, "invalid trace ID"),
    ("traceMany", None, 400, "traceIds"),
    ("traceMany?traceIds=" + "1," * 1001, None, 400, "1000"),
    ("spans", None, 400, "serviceName"),
    ("remoteServices", None, 400, "serviceName"),
    ("autocompleteValues", None, 400, "key"),
    ("traces?limit=0", None, 400, "limit"),
    ("traces?endTs=-1", None, 400, "endTs"),
    ("traces?lookback=1h", None, 400, "lookback"),
    ("traces?maxDuration=5", None, 400, "minDuration"),
    ("traces?minDuration=6&maxDuration=5", None, 400, "less than"),
    ("traces?annotationQuery=" + "a and " * 21, None, 400, "20 terms"),
    ("nothing", None, 404, "/api/v2"),
    ("traces", b"[]", 404, "POST /api/v2/spans"),
    ("spans", b"[{", 400, "not a list of Zipkin v2 spans"),
    ("spans", b'[{"traceId": "x", "id": "1"}]', 202, "traceId"),
], ids=lambda value: str(value)[:30])
def test_refusals_name_their_cause(zipkin, path, body, status, cause):
    answer = call(zipkin, path, body)
    assert answer.status == status and cause in answer.text, answer


def test_real_clients(clew):
    server = start(clew)
    for script in ("zipkin_exporters.py", "py_zipkin_client.py"):
        command = [legacy_clients.find_python(), legacy_clients.HERE / script, str(server.zipkin_port)]
        subprocess.run(command, check=True, timeout=60)
    for service in ("otel-json", "otel-protobuf", "py-json", "py-protobuf"):
        (spans,) = call(server, f"traces?serviceName={service}&annotationQuery=retry and items=3").json()
        inner, outer = sort_spans(spans)
        assert (inner["name"], inner["parentId"], inner["tags"]["error"]) == ("inner", outer["id"], "sold out")


def test_a_distributor_forwards_queries_with_their_tenant(clew):
    rest = start(clew, "multitenancy_enabled=true", roles=["ingester", "metastore", "querier"])
    front = start(clew, "multitenancy_enabled=true", f"metastore.members=[{rest.rpc_addr}]", roles=["distributor"])
    body, shop = json.dumps(TRACES[LONG]).encode(), {"X-Scope-OrgID": "shop"}
    assert call(front, "spans", body, shop).status == 202
    assert call(front, "traces?serviceName=cart", headers=shop).json() == [TRACES[LONG]]
    assert call(front, f"trace/{LONG}", headers={"X-Scope-OrgID": "other"}).status == 404
    assert call(front, "services").status == 401
    assert "distributor" in call(rest, "spans", body, shop).text
    rest.kill9()
    assert call(front, "services", headers=shop).status == 503
