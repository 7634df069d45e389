"""Wall clocks that are days off: nothing goes because of one, and everything goes when its time is over."""

import signal

import pytest

from cluster import Cluster, ClusterLedger, wait_rounds, wait_until
from harness import run_clew
from ledger import Ledger
from compaction import FAST, blocks, command, fill

DAY = 86_400
KEPT = ["compactor.retention.age=12h", "compactor.retention.rollups=1s", "compactor.window=1s"]


def off_by(seconds):
    return {"FAILPOINTS": f"clock::ahead=return({seconds})"}


def restart(server, env=None, wait=True):
    # A wrong clock is an ERROR in the log.
    server.errors_expected = True
    assert server.stop() == 0
    server.start(env=env, wait=wait)


def after_some_planning(*servers):
    """The metastore applies retention whenever a compactor asks for a lease, by the clocks in the heartbeats."""
    wait_rounds(servers, "heartbeat", 3)
    wait_rounds(servers, "lease", 10)
    return wait_until(lambda: [blocks(servers[0])], "the list of blocks")[0]


@pytest.mark.parametrize("ahead", [20 * DAY, 3 * 3_600 + 7, -20 * DAY])
def test_the_clock_of_a_single_node_makes_nothing_go(clew, ahead):
    server = clew(*FAST, "compactor.retention.age=2h", "compactor.retention.rollups=1s", "compactor.window=1s")
    ledger = Ledger(server)
    fill(ledger, server, 2)
    for env in (off_by(ahead), off_by(ahead), {}):
        restart(server, env)
        assert after_some_planning(server)
        assert ledger.send(ledger.batch(number=50))
        server.flush()
        ledger.verify()
        ledger.verify_search(5)


def test_an_operator_says_that_the_clock_is_right(clew):
    server = clew(*FAST, *KEPT)
    ledger = Ledger(server)
    fill(ledger, server, 2)
    restart(server, off_by(20 * DAY))

    def tells_what_is_held():
        # A compaction may change the number in between.
        held, told = server.metric("clew_metastore_drops_held"), command(server, "cluster", "trust-clock")
        assert told.returncode == 0 and "no node was running for 20d" in told.stdout, told
        assert f"holds {held:.0f} blocks back" in told.stdout, told
        return held

    wait_until(tells_what_is_held, "blocks are held back")
    assert after_some_planning(server)
    assert command(server, "cluster", "trust-clock", "--yes").returncode == 0
    wait_until(lambda: not blocks(server), "what is past its retention goes")
    later = Ledger(server, seed=2)
    assert later.send(later.batch(number=7))
    server.flush()
    assert after_some_planning(server), "what came since stays"
    later.verify()


def lead_with(cluster, node):
    """Has this node lead the metastore: whoever leads restarts, while the third member is paused."""
    def leader():
        return wait_until(lambda: (status := cluster.status()) and status["metastore"]["leader"],
                          "the metastore has a leader")

    for _ in range(5):
        first = leader()
        if first == node.rpc_addr:
            return
        old, = [other for other in cluster.nodes if other.rpc_addr == first]
        third, = [other for other in cluster.nodes if other not in (old, node)]
        third.process.send_signal(signal.SIGSTOP)
        try:
            restart(old)
        finally:
            third.process.send_signal(signal.SIGCONT)
    raise AssertionError("the node does not come to lead")


def test_a_leader_that_is_20_days_ahead_drops_nothing(clew):
    cluster = Cluster(clew, settings=["metastore.shards=3", *FAST, *KEPT])
    ledger = ClusterLedger(cluster)
    for number in range(5):
        ledger.deliver(ledger.batch(number=number))
    cluster.flush()
    wrong = cluster.nodes[0]
    restart(wrong, off_by(20 * DAY))
    lead_with(cluster, wrong)
    cluster.wait_healthy()
    assert after_some_planning(*cluster.nodes)
    cluster.verify(ledger)
    status = wait_until(lambda: cluster.status(), "a status")
    ahead = {node["node"]: node["clock_ahead_seconds"] for node in status["nodes"]}
    assert status["clocks"]["agreed"] and ahead["node-0"] == pytest.approx(20 * DAY, abs=5), status
    assert max(abs(ahead["node-1"]), abs(ahead["node-2"])) < 5, status
    shown = run_clew("cluster", "status", "--addr", cluster.nodes[1].rpc_addr)
    assert "its clock is 20d ahead" in shown.stdout or "its clock is 19d" in shown.stdout, shown
    wait_until(lambda: wrong.metric("clew_metastore_clock_offset_seconds") > DAY, "the metric")
    # And back to right.
    restart(wrong)
    ledger.deliver(ledger.batch(number=9))
    cluster.flush()
    cluster.wait_healthy()
    assert after_some_planning(*cluster.nodes)
    cluster.verify(ledger)


@pytest.mark.long
def test_a_cluster_that_was_off_for_weeks_drops_what_is_too_old(clew):
    cluster = Cluster(clew, settings=["metastore.shards=3", *FAST, *KEPT])
    ledger = ClusterLedger(cluster)
    ledger.deliver(ledger.batch())
    cluster.flush()
    for node in cluster.nodes:
        assert node.stop() == 0
    for node in cluster.nodes:
        node.start(wait=False, env=off_by(20 * DAY))
    for node in cluster.nodes:
        node.wait_ready(120)
    wait_until(lambda: not blocks(cluster.nodes[0]), "what is past its retention goes")
    wait_until(lambda: not list(cluster.bucket.rglob("*.clew")), "and its bytes")
    later = ClusterLedger(cluster, seed=2)
    later.deliver(later.batch(number=7))
    cluster.flush()
    assert after_some_planning(*cluster.nodes)
    cluster.verify(later)
