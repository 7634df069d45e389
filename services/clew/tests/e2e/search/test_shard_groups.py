"""Queries that run shard by shard, and hours at a time, give the same responses as on whole traces."""

from cluster import Cluster, wait_until
from harness import run_clew
from queued_orders import QueuedOrders

FAILED_LATER = '{ kind = server } >> { kind = consumer && status = error }'


def responses(orders, server):
    def search(q, **parameters):
        traces = orders.get(server, "/api/search", q=q, **parameters)["traces"]
        return [(trace["traceID"], trace.get("durationMs"), trace["spanSet"]["matched"]) for trace in traces]

    whole = '{ trace:duration > 1m && status = error }'
    return {
        "newest": search("{}", limit=70),
        "structure": search(FAILED_LATER, limit=500),
        "slowest": search("{}", sort="duration"),
        "values": orders.get(server, "/api/v2/search/tag/span.order/values", q=whole)["tagValues"],
        "names": orders.get(server, "/api/v2/search/tags", q=whole, scope="span")["scopes"],
        "spans": orders.traceql(server, "{ span.order > 3 } | max_over_time(duration) by (name)", step="427s"),
        "traces": orders.traceql(server, FAILED_LATER + " | count_over_time()", step="427s"),
        "top": orders.traceql(server, "{} | sum_over_time(duration) by (span.order) | topk(3)", "query"),
        "rollups": orders.rollups(server),
    }


def test_split_traces_within_and_across_shards(clew, server):
    cluster = Cluster(clew, settings=["querier.split_set_max=2", "metastore.shards=3", "querier.hedge_after=1m"])
    root, orders = cluster.nodes[0], QueuedOrders(120, 120)
    cluster.wait_healthy()
    orders.place(range(120), root, server)
    for first in range(0, 120, 30):
        cluster.flush()
        orders.handle(range(first, first + 20), root, server)
    assert run_clew("cluster", "shards", "6", "--addr", root.rpc_addr).returncode == 0
    wait_until(lambda: [shard["healthy"] for shard in cluster.status()["shards"]] == [True] * 6, "six shards")
    orders.handle(range(0, 120, 3), root, server)
    cluster.flush()
    orders.place(range(0, 120, 7), root, server)
    expected = responses(orders, server)
    assert all(expected.values()) and responses(orders, root) == expected
    assert sum(node.metric("clew_querier_shard_groups_total") for node in cluster.nodes[1:]) > 0
