"""Requests with `max_age` read head sums, which all queriers add up, and say up to when they are complete."""

import functools
import time
import uuid

import pytest

from cluster import Cluster, wait_until
from harness import http
from ledger import Ledger, request, span
from queued_orders import QueuedOrders

QUERY = "{} | count_over_time() by (name)"
SUMS = "clew_querier_head_sum_"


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


def test_updates_only_count_what_has_arrived_also_across_a_flush(clew, server):
    # A merge of summed and new flushes would need a full update.
    node = clew("querier.merge_rollups_above=1", "metastore.shards=3", "querier.incidents.enabled=false",
                "compactor.poll_interval=1h")
    orders = QueuedOrders(90, 4)

    def wait_for_sums():
        """Returns the number of full updates so far."""
        expected = orders.rollups(server)

        def is_summed():
            misses = node.metric("clew_querier_head_sum_misses_total")
            found = orders.rollups(node, max_age="15s")
            return found == expected and node.metric("clew_querier_head_sum_misses_total") == misses

        wait_until(is_summed, "head sums")
        metrics = dict(line.split() for line in node.get("/metrics").text.splitlines() if line.startswith(SUMS))
        return float(metrics[f"{SUMS}updates_total"]) - float(metrics[f"{SUMS}increments_total"])

    orders.place(range(40), node, server)
    node.flush()
    orders.place(range(40, 70), node, server)
    orders.handle(range(10), node, server)
    full_updates = wait_for_sums()
    # Traces continue that are in a block, in a head, or in both. Others are sent again, or are new.
    orders.handle(range(5, 55), node, server)
    orders.place(range(65, 80), node, server)
    assert wait_for_sums() == full_updates
    orders.handle(range(55, 75), node, server)
    orders.place(range(80, 90), node, server)
    node.flush()
    orders.handle(range(70, 85), node, server)
    assert wait_for_sums() == full_updates


def test_no_value_is_too_low_because_of_its_age(clew):
    server = clew("multitenancy_enabled=true", "querier.merge_rollups_above=1", "querier.incidents.enabled=false")
    tenants, orders = [server.as_tenant(name) for name in "ab"], QueuedOrders(90, 4)
    orders.place(range(90), *tenants)
    server.flush()
    shop, both, aged = tenants[0], server.as_tenant("a|b"), {"X-Clew-Max-Age": "1m"}
    # The range includes the present for as long as the test may take.
    start, end, sent = orders.start, orders.end + 3_600, 0

    def get(tenant, path, headers, **parameters):
        """The response right after a new span, and whether it came from head sums."""
        nonlocal sent
        assert Ledger(shop).send(request([span(uuid.uuid4().bytes, b"\1" * 8, name="new")]))
        sent += 1
        reads = server.metric("clew_querier_head_sum_reads_total")
        response = tenant.get(path, headers=headers, **parameters)
        assert response.status == 200 and "X-Clew-Partial" not in response.headers, response
        return response, server.metric("clew_querier_head_sum_reads_total") > reads

    def new_spans(tenant, headers, step):
        """The values of the new spans by the end of their step, and the other results of `get`."""
        query = '{ name = "new" } | count_over_time()'
        response, is_summed = get(tenant, "/api/metrics/query_range", headers, q=query, start=start, end=end, step=step)
        (series,) = response.json()["series"]
        values = {int(each["timestampMs"]) / 1_000: each.get("value", 0) for each in series["samples"]}
        return values, response, is_summed

    def from_sums(tenant):
        values, response, is_summed = new_spans(tenant, aged, "1m")
        return is_summed and (values, response)

    for tenant in shop, both:
        values, response = wait_until(functools.partial(from_sums, tenant), "steps from head sums")
        complete_until = float(response.headers["X-Clew-Complete-Until"])
        assert complete_until - 120 < max(values) <= complete_until

    for headers, step in [(aged, "10m"), ({**aged, "FromAlert": "true"}, "1m")]:
        values, _, _ = new_spans(shop, headers, step)
        assert sum(values.values()) == sent, headers

    calls = 'sum(increase(traces_spanmetrics_calls_total{span_name="new"}[2h]))'
    for tenant, headers in [(both, aged), (shop, {**aged, "FromAlert": "true"})]:
        response, _ = get(tenant, "/prometheus/api/v1/query", headers, query=calls, time=end)
        assert float(response.json()["data"]["result"][0]["value"][1]) == pytest.approx(sent), headers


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
