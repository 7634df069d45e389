"""After shards were added, only the traces that are in two of them are marked as split."""

from cluster import wait_until
from harness import run_clew
from ledger import Ledger, request
from rounds import counts, spans_of

CONTINUED = range(1, 101)


def flush(server, spans):
    """Sends and flushes the spans. Returns the numbers of new marks and of flushed shards."""
    names = ["clew_ingester_split_traces_total", "clew_ingester_flushes_total"]
    before = [server.metric(name) for name in names]
    assert Ledger(server).send(request(spans))
    server.flush()
    return [server.metric(name) - value for name, value in zip(names, before, strict=True)]


def grown(clew, *settings):
    """A server that got its second shard after the first spans of `CONTINUED`, and these spans."""
    server, roots = clew("metastore.shards=1", *settings), spans_of(CONTINUED, 1)
    flush(server, roots)
    assert run_clew("cluster", "shards", "2", "--addr", server.rpc_addr).returncode == 0
    wait_until(lambda: [shard["healthy"] for shard in server.get("/status/cluster").json()["shards"]] == [True] * 2,
               "two shards")
    return server, roots


def test_flushes_only_mark_traces_that_began_before(clew):
    server, roots = grown(clew, "compactor.fan_in=256")
    firsts = iter(range(1000, 10**6, 100))

    def flush_new_traces():
        first = next(firsts)
        return flush(server, spans_of(range(first, first + 100), 1))

    # A new leader marks every trace until it has loaded its filters.
    wait_until(lambda: flush_new_traces() == [0, 2], "flushes of both shards without marks")
    (before,) = counts(server)
    assert flush(server, roots + spans_of(CONTINUED, 2)) == [100, 2]
    assert counts(server) == {before + 100}
    assert len(server.found_ids("{} | count() = 2", limit=1000)) == 100


def test_merges_only_clear_the_marks_of_traces_in_one_shard(clew):
    server, roots = grown(clew, "compactor.fan_in=2", "compactor.poll_interval=100ms")
    new = range(1001, 1601)
    assert flush(server, roots + spans_of(CONTINUED, 2) + spans_of(new, 1))[1] == 2
    flush(server, spans_of(new, 2))
    # The new shard joins about half of the new traces. The old one only joins continued ones.
    wait_until(lambda: server.metric("clew_compactor_cleared_marks_total") > 200, "a merge in the new shard")
    assert counts(server) == {1400}
    assert len(server.found_ids("{} | count() = 2", limit=1000)) == 700
