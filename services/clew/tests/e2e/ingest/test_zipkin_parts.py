"""The parts of a Zipkin span are one span, in any order and wherever they are stored."""

import itertools
import json

import pytest

from cluster import wait_until
from compaction import FAST
from zipkin_server import NOW, call, sort_spans, start

RANGE = {"start": NOW // 10**6 - 120, "end": NOW // 10**6 + 120}
ID, SQL = f"{1:016x}", "select " + "a, " * 200 + "b from carts"
NOTE = {"timestamp": NOW - 3, "value": "wr"}
PARTS = [
    {"kind": "SERVER", "name": "get", "timestamp": NOW, "localEndpoint": {"serviceName": "web", "ipv4": "10.0.0.1"},
     "remoteEndpoint": {"serviceName": "app"}},
    {"kind": "SERVER", "duration": 7000, "tags": {"error": "500", "peer.service": "ios", "sql": SQL}},
    {"localEndpoint": {"ipv6": "::1"}, "annotations": [NOTE], "tags": {"user": "ann"}},
]
WHOLE = PARTS[0] | {"duration": 7000, "annotations": [NOTE], "tags": PARTS[1]["tags"] | PARTS[2]["tags"],
                    "localEndpoint": PARTS[0]["localEndpoint"] | PARTS[2]["localEndpoint"]}
MATCHES = {
    "{}": 1,
    "{ status = error }": 1,
    '{ name = "get" && status = error && .user = "ann" }': 1,
    '{ resource.service.name = "web" && duration > 5ms }': 1,
    '{ kind = server && event:name = "wr" }': 1,
    '{ span.sql =~ ".*m cart.*" && span.user =~ "a.*" }': 1,
    '{ name = "get" && status = error } | count() = 1': 1,
    "{ status = unset }": 0,
    "{ kind = internal }": 0,
    "{} | count() > 1": 0,
}


def send(server, headers, *spans):
    answer = call(server, "spans", json.dumps([{"traceId": ID, "id": ID} | span for span in spans]).encode(), headers)
    assert (answer.status, answer.text) == (202, "")


def count(server, headers, query):
    series = server.get("/api/metrics/query", headers, q=f"{query} | count_over_time()", **RANGE).json()
    return sum(each.get("value", 0) for each in series.get("series", []))


def read_totals(server, headers, metric, *labels):
    query = f"sum by ({','.join(labels)}) (increase({metric}[3h]))"
    result = server.get("/prometheus/api/v1/query", headers, query=query).json()["data"]["result"]
    return {tuple(map(each["metric"].get, labels)): round(float(each["value"][1])) for each in result}


def check_whole(server, headers):
    whole = [{"traceId": ID, "id": ID} | WHOLE]
    assert call(server, f"trace/{ID}", headers=headers).json() == whole, headers
    assert call(server, "traces?serviceName=web&annotationQuery=error", headers=headers).json() == [whole], headers
    assert {query: len(server.found_ids(query, headers, **RANGE)) for query in MATCHES} == MATCHES, headers
    assert {query: count(server, headers, query) for query in MATCHES} == MATCHES, headers
    assert read_totals(server, headers, "traces_spanmetrics_calls_total", "service", "status_code") == {
        ("web", "STATUS_CODE_ERROR"): 1}, headers


@pytest.fixture(scope="module")
def zipkin(clew_of_module):
    return start(clew_of_module, "multitenancy_enabled=true", roles=["distributor", "ingester", "metastore", "querier"])


def send_in_all_orders(server, name, flushes):
    """Returns the headers of a tenant for each order."""
    orders = list(itertools.permutations(range(len(PARTS))))
    tenants = [{"X-Scope-OrgID": name + "".join(map(str, order))} for order in orders]
    for step in range(len(PARTS)):
        for headers, order in zip(tenants, orders, strict=True):
            send(server, headers, PARTS[order[step]])
        if step in flushes:
            server.flush()
    return tenants


@pytest.mark.parametrize("flushes", [(), (0,), (0, 1)], ids=len)
def test_parts_are_joined(zipkin, flushes):
    tenants = send_in_all_orders(zipkin, f"flushes{len(flushes)}-", flushes)
    for _ in ("in the head", "in blocks"):
        for headers in tenants:
            check_whole(zipkin, headers)
        zipkin.flush()


def test_a_merge_joins_parts_and_a_retry_changes_nothing(clew):
    server = start(clew, *FAST, "multitenancy_enabled=true", "metastore.shards=1")
    tenants = send_in_all_orders(server, "merged", (0, 1, 2))
    wait_until(lambda: server.metric("clew_compactor_duplicate_spans_total") == 2 * len(tenants), "a merge")
    for headers, part in zip(tenants, itertools.cycle(PARTS)):
        check_whole(server, headers)
        send(server, headers, part)
        check_whole(server, headers)


def test_all_servers_of_a_shared_id_stay(zipkin):
    def make_span(name, at, service, host, **more):
        return {"traceId": ID, "id": ID, "name": name, "timestamp": NOW + at, "duration": 5,
                "localEndpoint": {"serviceName": service, "ipv4": f"10.0.0.{host}"}, **more}

    def check():
        assert sort_spans(call(zipkin, f"trace/{ID}", headers=headers).json()) == sort_spans(spans)
        assert len(set(zipkin.trace_spans(ID, headers))) == count(zipkin, headers, "{}") == 5
        assert count(zipkin, headers, '{ name = "call" } > { kind = server }') == 3
        assert zipkin.found_ids('{ name = "second" } > { name = "save" }', headers)
        assert read_totals(zipkin, headers, "traces_service_graph_request_total", "client", "server") == {
            ("web", "cart"): 2, ("web", "stock"): 1}

    headers, shared = {"X-Scope-OrgID": "shared"}, {"kind": "SERVER", "shared": True}
    spans = [make_span("call", 0, "web", 1, kind="CLIENT"), make_span("first", 10, "cart", 2, **shared),
             make_span("second", 20, "cart", 3, **shared), make_span("third", 20, "stock", 4, **shared),
             make_span("save", 21, "cart", 3, id=f"{2:016x}", parentId=ID)]
    for batch in (spans, spans[2:]):
        send(zipkin, headers, *batch)
        check()
        zipkin.flush()
        check()
