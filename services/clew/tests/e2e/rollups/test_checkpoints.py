"""Checkpoints of rollups give the same responses as whole traces, whatever happens after they were written."""

import time

import pytest

from checkpoints import READS, RESTARTS, SETTINGS, flush_and_sum
from cluster import wait_until
from harness import http, run_clew
from queued_orders import QueuedOrders
from trace_files import attributes, dump


def assert_summed(orders, summed, reference):
    """With spans in a head, no merged rollup stands in for the checkpoint."""
    orders.place([0], summed, reference)
    reads = summed.metric(READS)
    assert orders.rollups(summed) == orders.rollups(reference)
    assert summed.metric(READS) >= reads + 5


def test_traces_that_continue_or_are_retried_count_once(clew, server):
    summed, orders = clew(*SETTINGS, "metastore.shards=6", "compactor.fan_in=2"), QueuedOrders(90, 4)
    orders.place(range(60), summed, server)
    flush_and_sum(summed)
    orders.handle(range(40), summed, server)
    orders.place(range(30, 90), summed, server)
    assert_summed(orders, summed, server)
    flush_and_sum(summed)
    wait_until(lambda: summed.metric("clew_compactor_cleared_marks_total") >= 60, "merges")
    orders.handle(range(20, 90), summed, server)
    assert_summed(orders, summed, server)
    assert summed.metric(RESTARTS) == 0

    for each in summed, server:
        assert http("POST", f"{each.url}/api/deletions?traceID={7:032x}", headers=each.headers).status == 200
    assert orders.rollups(summed) == orders.rollups(server)
    flush_and_sum(summed)
    assert_summed(orders, summed, server)
    assert summed.metric(RESTARTS) == 1


def test_counts_stay_exact_if_split_traces_exceed_the_limits_of_rollups(clew):
    """The calls from `user` have the versions of all servers, of which a rollup keeps the 100 most frequent."""
    server, start = clew(*SETTINGS), time.time_ns() - 180 * 10**9

    def send(traces, **span):
        request = {"resourceSpans": [
            {"resource": {"attributes": attributes(**{"service.name": f"s{n % 1000}",
                                                      "service.version": f"v{n % 1000}"})},
             "scopeSpans": [{"spans": [{"traceId": f"{n:032x}", "name": "work", "startTimeUnixNano": start,
                                        "endTimeUnixNano": start + 1000, **span}]}]} for n in traces]}
        assert http("POST", server.otlp_http, dump(request), {"Content-Type": "application/json"}).status == 200

    root = "1" * 16
    send(range(100, 300), spanId="2" * 16, parentSpanId=root)
    flush_and_sum(server)
    send([*range(100, 300), *range(1200, 1300)], spanId=root, kind=2)
    flush_and_sum(server)
    send(range(100, 300), spanId="3" * 16, parentSpanId=root)
    query = 'sum(increase(traces_service_graph_request_total{client="user"}[10m]))'
    [result] = server.get("/prometheus/api/v1/query", query=query).json()["data"]["result"]
    assert float(result["value"][1]) == pytest.approx(300)


@pytest.mark.long
def test_runs_are_merged_and_survive_restarts_added_shards_and_damage(clew, server):
    summed, orders = clew(*SETTINGS, "metastore.shards=1"), QueuedOrders(100, 30)
    for first in range(0, 100, 10):
        orders.place(range(first, first + 10), summed, server)
        orders.handle(range(first // 2, first + 1, 2), summed, server)
        flush_and_sum(summed)
    assert_summed(orders, summed, server)
    summed.stop()
    summed.start()
    assert run_clew("cluster", "shards", "3", "--addr", summed.rpc_addr).returncode == 0
    orders.handle(range(100), summed, server)
    assert_summed(orders, summed, server)
    flush_and_sum(summed)
    assert_summed(orders, summed, server)
    assert summed.metric(RESTARTS) == 0

    summed.stop()
    for path in (summed.data / "bucket" / "merged-rollups" / "checkpoints").glob("*/runs/*"):
        path.write_bytes(path.read_bytes()[::-1])
    summed.start()
    orders.place([0], summed)
    assert orders.rollups(summed) == orders.rollups(server)
    wait_until(lambda: summed.metric(RESTARTS) > 0, "the damage is noticed")
    flush_and_sum(summed)
    assert_summed(orders, summed, server)
