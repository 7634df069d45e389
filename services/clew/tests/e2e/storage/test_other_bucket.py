"""A bucket that is not there yet, or somebody else's: nothing is written there, and nothing is forgotten (P1, P5)."""

import pytest

import compaction as life
from cluster import Cluster, ClusterLedger
from faulty_store import FaultyStore
from harness import exchange, http, run_clew
from ledger import Ledger
from stores import moto
from refusal import refused

MARK = "cluster/owner"


def files(folder):
    """What lies there, besides folders."""
    return sorted(str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file())


@pytest.mark.parametrize("has_flushed", [True, False])
def test_a_node_that_starts_before_its_mount_is_there(clew, tmp_path, has_flushed):
    mount = tmp_path / "mnt"
    server = clew(f"bucket.url={mount}/bucket")
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    if has_flushed:
        server.flush()
    assert ledger.send(ledger.batch(number=1))
    server.kill9()
    mount.rename(tmp_path / "volume")
    assert "check bucket.url, and whether the volume is mounted" in refused(server)
    assert files(mount) == []
    mount.rename(tmp_path / "below")
    (tmp_path / "volume").rename(mount)
    server.start()
    ledger.connect()
    server.flush()
    ledger.verify()
    ledger.verify_search()


def test_a_mount_that_goes_away_and_comes_back_empty(clew, tmp_path):
    bucket, empty = tmp_path / "bucket", tmp_path / "empty"
    server = clew(f"bucket.url={bucket}")
    server.errors_expected = True
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    server.flush()
    (empty / ".staging").mkdir(parents=True)
    exchange(bucket, empty)
    assert ledger.send(ledger.batch(number=1)), "spans are still taken"
    life.wait_for(lambda: http("POST", server.url + "/flush").status == 503, "it says so")
    answer = http("POST", server.url + "/flush")
    assert "this is not the cluster's bucket" in answer.text and "node " in answer.text, answer
    assert files(bucket) == []
    exchange(bucket, empty)
    server.flush()
    ledger.verify()
    ledger.verify_search()
    checked = life.command(server, "fsck", "--verify", "--set", f"bucket.url={bucket}")
    assert checked.returncode == 0 and "0 orphans, 0 foreign, 0 broken" in checked.stdout, checked


def test_the_bucket_of_another_cluster_is_refused(clew, tmp_path):
    theirs = tmp_path / "theirs"
    other = clew(f"bucket.url={theirs}")
    own = clew(f"bucket.url={tmp_path / 'own'}")
    ledger = Ledger(own)
    assert ledger.send(ledger.batch())
    own.stop()
    before = files(theirs)
    own.settings.append(f"bucket.url={theirs}")
    assert "it belongs to cluster " in refused(own)
    # Compactions and backups aside, nobody has written there.
    assert not [name for name in set(files(theirs)) - set(before) if name.startswith("flush/")]
    other.assert_alive()
    own.settings.pop()
    own.start()
    ledger.connect()
    own.flush()
    ledger.verify()


def test_a_bucket_of_a_release_without_marks_is_recognised(clew):
    server = clew()
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    server.flush()
    server.stop()
    mark = server.data / "bucket" / MARK
    content = mark.read_bytes()
    mark.unlink()
    server.start()
    ledger.connect()
    ledger.verify()
    life.wait_for(mark.exists, "it is marked")
    assert mark.read_bytes() == content


def test_a_lost_bucket_is_replaced_by_command(clew, tmp_path):
    lost, new = tmp_path / "lost", tmp_path / "new"
    server = clew(f"bucket.url={lost}")
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    server.flush()
    kept = Ledger(server, seed=2)
    assert kept.send(kept.batch())
    (new / ".staging").mkdir(parents=True)
    server.errors_expected = True
    exchange(lost, new)
    life.wait_for(lambda: http("POST", server.url + "/flush").status == 503, "it says so")
    adopted = run_clew("fsck", "--adopt", "--addr", server.rpc_addr, "--set", f"bucket.url={lost}")
    assert adopted.returncode == 0 and "now uses this bucket" in adopted.stdout, adopted
    life.wait_for(lambda: http("POST", server.url + "/flush").status == 204, "it is written to")
    assert [name for name in files(lost) if name.startswith("flush/")]
    for trace_id, spans in kept.acked.items():
        resource_spans, _ = server.trace(trace_id)
        assert spans == {span.span_id.hex() for resource in resource_spans
                         for scope in resource.scope_spans for span in scope.spans}


def test_a_node_of_a_cluster_with_a_folder_of_its_own_is_refused(clew, tmp_path):
    cluster = Cluster(clew)
    ledger = ClusterLedger(cluster)
    ledger.deliver(ledger.batch())
    cluster.flush()
    node = cluster.nodes[2]
    node.stop()
    node.settings.append(f"bucket.url={tmp_path / 'own'}")
    assert "this is not the cluster's bucket" in refused(node)
    node.settings.pop()
    node.start()
    cluster.verify(ledger)


@pytest.mark.parametrize("fault, reason", [
    ("ranges", "Clew needs one that reads ranges"),
    ("deletes", "does not delete objects"),
])
def test_a_store_that_cannot_serve_blocks_is_refused(clew, fault, reason):
    store = moto()
    proxy = FaultyStore(store.port)
    try:
        if fault == "ranges":
            proxy.hides = {"range"}
        else:
            proxy.denies = lambda request: request.command == "DELETE"
        settings = [setting.replace(str(store.port), str(proxy.port)) for setting in store.settings]
        assert reason in refused(clew(*settings, run=False))
    finally:
        proxy.close()
        store.close()
