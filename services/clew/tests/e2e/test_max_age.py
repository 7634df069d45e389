"""Requests with `max_age` read head sums, which all queriers add up, and say up to when they are complete."""

import time

import pytest

from cluster import Cluster, wait_until
from harness import http
from queued_orders import QueuedOrders

QUERY = "{} | count_over_time() by (name)"


def head_requests(nodes):
    """The number of queries that heads have run."""
    lines = [line for node in nodes for line in node.get("/metrics").text.splitlines()]
    return sum(float(line.rpartition(" ")[2]) for line in lines
               if line.startswith("clew_ingester_requests_total{") and any(
                   f'method="{method}"' in line for method in ["rollup", "metrics", "fetch", "search"]))


def count_from_sums(orders, node):
    """The counts, if they came from head sums."""
    reads = node.metric("clew_querier_head_sum_reads_total")
    counts = orders.traceql(node, QUERY, max_age="15s")
    return counts if node.metric("clew_querier_head_sum_reads_total") > reads else None


@pytest.mark.xdist_group("load")
def test_head_sums_stand_in_for_heads_and_outlive_their_querier(clew, server):
    cluster = Cluster(clew, settings=["querier.merge_rollups_above=1", "metastore.shards=3",
                                      "querier.incidents.enabled=false"])
    (first, _, root), orders = cluster.nodes, QueuedOrders(90, 4)
    cluster.wait_healthy()
    orders.place(range(60), root, server)
    cluster.flush()
    orders.handle(range(40), root, server)
    orders.place(range(30, 90), root, server)
    expected = orders.traceql(server, QUERY)
    wait_until(lambda: count_from_sums(orders, root) == expected, "head sums")
    assert all(node.metric("clew_querier_rollup_run_partitions_total") > 0 for node in cluster.nodes)

    def reads_no_head():
        # An update of the sums may run at the same time.
        before = head_requests(cluster.nodes)
        return count_from_sums(orders, root) == expected and head_requests(cluster.nodes) == before

    wait_until(reads_no_head, "a query that reads no head")
    calls = {"query": "sum by (client, server) (increase(traces_service_graph_request_total[1h]))", "time": orders.end}
    asked_at = time.time()
    summed = root.get("/prometheus/api/v1/query", max_age="15s", **calls)
    assert summed.json() == server.get("/prometheus/api/v1/query", **calls).json()
    assert asked_at - 16 <= float(summed.headers["X-Clew-Complete-Until"]) <= time.time()

    orders.handle(range(40, 90), root, server)
    expected = orders.traceql(server, QUERY)
    assert orders.traceql(root, QUERY) == expected
    first.kill9()
    wait_until(lambda: root.get("/api/search", q="{}").headers.get("X-Clew-Partial") is None, "new leaders")
    wait_until(lambda: count_from_sums(orders, root) == expected, "head sums from another querier")


@pytest.mark.parametrize("path", ["/api/errors?", "/api/metrics/query_range?q=%7B%7D|rate()&",
                                  "/prometheus/api/v1/query?query=1&"])
def test_the_age_is_a_parameter_or_a_header(server, path):
    def get(parameter="", **headers):
        return http("GET", server.url + path + parameter, headers={**server.headers, **headers})

    assert "X-Clew-Complete-Until" not in get().headers
    for response in get("max_age=30s"), get(**{"X-Clew-Max-Age": "30s"}):
        assert float(response.headers["X-Clew-Complete-Until"]) > time.time() - 3_600
    for response in get("max_age=1h"), get(**{"X-Clew-Max-Age": "1h"}):
        assert response.status == 400 and "use at most 1m" in response.text
