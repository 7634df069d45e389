"""A node whose log ends in zeros names the way out, and that way works."""

from cluster import Cluster, wait_until, when_complete
from compaction import FAST, wait_for_deletions
from harness import http, run_checked, run_clew
from ledger import Ledger, request, span


def cut_power(node):
    """Zeroes the end of the last batch. Returns the error of the next start."""
    node.kill9()
    path = max((node.data / "raft").glob("*.log"))
    content = path.read_bytes()
    path.write_bytes(content[:-8192] + bytes(8192))
    assert node.start(wait=False).wait_dead() == 1
    return node.tail(1)


def run_log(node, *arguments, code=0):
    done = run_checked("log", *arguments, "--data-dir", str(node.data), code=code)
    return done.stdout + done.stderr


def test_queries_name_the_gap_of_an_entry_that_cannot_be_read(clew):
    node = clew("metastore.shards=1", env={"FAILPOINTS": "head::damaged=1*off->1*return"})
    node.errors_expected = True
    ledger, traces = Ledger(node), [bytes([0xA0 + number]) * 16 for number in range(3)]
    for trace in traces:
        assert ledger.send(request([span(trace, b"the-span")]))
    kept = {traces[0].hex(), traces[2].hex()}

    def search():
        response = node.get("/api/search", q="{}").json()
        assert {each["traceID"] for each in response["traces"]} == kept
        return response.get("message", "")

    wait_until(lambda: "spans were lost" in search(), "the gap")
    node.flush()
    node.kill9()
    node.start(env={"FAILPOINTS": "head::damaged=off"})
    assert "spans were lost" in search()
    strict = http("GET", f"{node.url}/api/search?q=%7B%7D", headers={"X-Clew-Allow-Partial": "false"})
    assert strict.status >= 400 and "spans were lost" in strict.text, strict
    assert run_clew("catalog", "forget", "--addr", node.rpc_addr).returncode == 0
    wait_until(lambda: not search(), "the end of the notice")


def test_a_single_node_drops_the_damaged_end(clew):
    node = clew()
    kept, torn = Ledger(node), Ledger(node, seed=2)
    assert kept.send(kept.batch())
    node.flush()
    assert kept.send(kept.batch()) and torn.send(torn.batch(traces=200))
    assert "another process" in run_log(node, "repair", code=1)
    assert f"clew log repair --data-dir {node.data}" in cut_power(node)
    assert "only replica" in run_log(node, "reset", code=1)
    *plan, _ = run_log(node, "repair", "--dry-run").splitlines()
    assert plan[0].startswith("drops ") and plan[1].startswith("keeps metastore up to entry")
    assert run_log(node, "repair").splitlines()[:-1] == plan
    assert list((node.data / "damaged-log-1").glob("*.log"))
    assert "not damaged" in run_log(node, "repair")
    node.start()
    marked = node.get("/api/search", q="{}").json()
    assert marked["status"] == "PARTIAL" and "spans were lost" in marked["message"]
    assert run_clew("catalog", "forget", "--addr", node.rpc_addr).returncode == 0
    kept.connect()
    assert kept.send(kept.batch())
    node.flush()
    kept.verify()

    # The copy has spans, and cannot be rewritten without them.
    assert run_clew("delete", "--url", node.url, "--series", "unknown").returncode == 0
    node.stop()
    node.settings += FAST
    node.start()
    wait_for_deletions(node)
    assert not (node.data / "damaged-log-1").exists()


def test_a_replica_recovers_from_the_others(clew):
    cluster = Cluster(clew, settings=["metastore.shards=2"])
    cluster.wait_healthy()
    damaged, other, _ = cluster.nodes
    ledger = Ledger(damaged)
    assert ledger.send(ledger.batch(traces=200))
    cluster.wait_healthy()
    assert f"clew log reset --data-dir {damaged.data}" in cut_power(damaged)
    assert "clew log reset" in run_log(damaged, "repair", code=1)
    run_log(damaged, "reset")
    damaged.start()
    cluster.wait_healthy()
    # Now there is no majority without its vote.
    other.kill9()
    when_complete(ledger.verify_many)
