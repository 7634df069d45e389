"""Checkpoints of rollups give the same responses as whole traces, whatever happens after they were written."""

import pytest

from cluster import wait_until
from harness import http, run_clew
from queued_orders import QueuedOrders

READS, RESTARTS, ROUNDS = (f"clew_querier_rollup_checkpoint_{name}_total" for name in ["reads", "restarts", "rounds"])
SETTINGS = ["querier.merge_rollups_above=1", "compactor.poll_interval=200ms"]


def flush_and_sum(server):
    server.flush()
    rounds = server.metric(ROUNDS)
    wait_until(lambda: server.metric(ROUNDS) > rounds + 1 and server.metric("clew_querier_unsummed_blocks") == 0,
               "a checkpoint")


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
