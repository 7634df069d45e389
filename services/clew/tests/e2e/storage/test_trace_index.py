"""Look-ups by ID through trace indexes find every span, whatever happens to the cluster around them."""

from cluster import ClusterLedger, wait_until, when_complete
from harness import free_ports
from ledger import Ledger
from separate_metastore import Apart, send

# No filter fits into this cache, so every look-up asks the indexes.
SETTINGS = ["compactor.fan_in=2", "compactor.levels=1", "compactor.cpu_share=1", "compactor.poll_interval=200ms",
            "querier.filter_cache_bytes=1KiB"]

INDEX_READS = 'clew_querier_trace_index_reads_total{outcome="ok"}'


def send_and_flush(ledger, flush):
    """Makes more blocks in each shard than a tenant may have without an index."""
    for _ in range(8):
        send(ledger, batches=3)
        flush()


def indexed_shards(bucket):
    return {path.name for path in bucket.glob("trace-index/[0-9]*")}


def verify_through_indexes(querier, ledger):
    """A querier that has just started reads indexes, and finds all spans."""
    querier.kill9()
    querier.start()
    ledger.server = querier

    def has_read_index():
        when_complete(ledger.verify)
        return querier.metric(INDEX_READS) > 0
    wait_until(has_read_index, "a read of an index")


def test_indexes_stay_right_after_a_restore_and_with_more_shards(clew):
    cluster = Apart(clew, members=1, ingesters=1, settings=SETTINGS)
    ledger, [querier] = ClusterLedger(cluster), cluster.nodes
    backup = cluster.clew("catalog", "backup")
    assert backup.returncode == 0, backup.stderr
    send_and_flush(ledger, cluster.flush)
    wait_until(lambda: len(indexed_shards(cluster.bucket)) == 3, "indexes of all shards")

    cluster.lose_metastores()
    cluster.start_metastores()
    cluster.restore("restore")
    cluster.wait_restored()
    verify_through_indexes(querier, ledger)

    grown = cluster.clew("cluster", "shards", "5")
    assert grown.returncode == 0, grown.stderr

    def all_are_indexed():
        send_and_flush(ledger, cluster.flush)
        return len(indexed_shards(cluster.bucket)) == 5
    wait_until(all_are_indexed, "indexes of the new shards")
    verify_through_indexes(querier, ledger)


def test_a_single_node_with_a_new_address_writes_all_indexes(clew, tmp_path):
    server = clew(*SETTINGS, "metastore.shards=8", f"bucket.url={tmp_path}")
    server.stop()
    [server.rpc_port] = free_ports(1)
    server.start()
    ledger = Ledger(server)

    def all_are_indexed():
        send_and_flush(ledger, server.flush)
        return len(indexed_shards(tmp_path)) == 8
    wait_until(all_are_indexed, "indexes of all shards")
