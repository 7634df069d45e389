"""Settings from before a move, as `helm rollback` brings them back, are refused and do no harm (P1, P4)."""

import shutil

from cluster import Cluster, wait_until, when_complete
from harness import run_checked, run_clew
from ledger import Ledger
from refusal import refused


def send_and_flush(ledger, server, number):
    wait_until(lambda: ledger.send(ledger.batch(number=number)), "an acknowledgement")
    server.flush()


def test_a_copy_of_the_bucket_is_accepted_only_while_it_has_every_object(clew, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    server = clew(f"bucket.url={old}")
    ledger = Ledger(server)
    send_and_flush(ledger, server, 0)
    server.stop()
    shutil.copytree(old, new)
    server.settings = [f"bucket.url={new}"]
    server.start()
    ledger.connect()
    send_and_flush(ledger, server, 1)

    querier = clew(f"metastore.members=[{server.rpc_addr}]", f"bucket.url={old}", roles=["querier"], run=False)
    assert "outdated copy of the cluster's bucket" in refused(querier)
    server.stop()
    server.settings = [f"bucket.url={old}"]
    message = refused(server)
    assert "outdated or incomplete copy" in message and f"Go back to {new}" in message

    shutil.copytree(new, old, dirs_exist_ok=True)
    server.start()
    ledger.verify()


def test_an_adopted_bucket_may_lack_objects(clew, tmp_path):
    server = clew()
    send_and_flush(Ledger(server), server, 0)
    empty = tmp_path / "empty"
    empty.mkdir()
    run_checked("fsck", "--adopt", "--addr", server.rpc_addr, "--set", f"bucket.url={empty}")
    server.stop()
    server.settings = [f"bucket.url={empty}"]
    server.start()
    clew(f"metastore.members=[{server.rpc_addr}]", *server.settings, roles=["querier"])


def test_a_process_that_has_moved_to_a_cluster_does_not_start_alone_again(clew, tmp_path):
    alone = [f"bucket.url={tmp_path}/bucket"]
    single = clew(*alone)
    ledger = Ledger(single)
    send_and_flush(ledger, single, 0)
    assert run_clew("catalog", "backup", "--addr", single.rpc_addr).returncode == 0
    assert ledger.send(ledger.batch(number=1))
    single.stop()
    shutil.copytree(tmp_path / "bucket", tmp_path / "copy")
    member = clew(*alone, roles=["metastore"], wait=False)
    wait_until(lambda: run_clew("catalog", "restore", "--addr", member.rpc_addr).returncode == 0, "a restore")
    wait_until(lambda: "backed up the catalog" in member.log_text(), "a backup of the restored catalog")
    assert "another metastore has taken over the bucket" in refused(single)

    def join():
        single.settings = [*alone, f"metastore.members=[{member.rpc_addr}]"]
        single.roles = ["distributor", "ingester", "querier"]
        single.start()
        when_complete(ledger.verify)
        single.stop()

    join()
    # Only its disk can tell now: this bucket has never heard of the cluster.
    single.settings, single.roles = [f"bucket.url={tmp_path}/copy"], []
    assert "this node has since joined a cluster" in refused(single)
    join()


def test_the_disks_of_a_cluster_are_refused_anywhere_else(clew):
    cluster = Cluster(clew, settings=["metastore.shards=1"], roles=["metastore"])
    member, ingester = cluster.nodes[0], cluster.add_node()
    ledger = Ledger(ingester)
    wait_until(lambda: ledger.send(ledger.batch()), "an acknowledgement")
    settings, roles = ingester.settings, ingester.roles
    ingester.stop()
    other = clew()
    ingester.settings = [f"metastore.members=[{other.rpc_addr}]", f"bucket.url={other.data}/bucket"]
    assert "but the metastore is that of cluster" in refused(ingester)
    assert len(other.get("/status/cluster").json()["nodes"]) == 1
    ingester.settings, ingester.roles = [], []
    assert "these settings would create a new one" in refused(ingester)
    ingester.settings, ingester.roles = settings, roles
    ingester.start()
    when_complete(ledger.verify)

    member.stop()
    member.settings, member.roles = cluster.bucket_settings(), []
    assert "metastore.members is empty" in refused(member)
