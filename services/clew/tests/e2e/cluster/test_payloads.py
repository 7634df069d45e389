"""Batches that go through the bucket are as safe as those in the log."""

import contextlib
import itertools

import pytest

from cluster import Cluster, ClusterLedger, Load, wait_until, when_complete
from faulty_store import OVER_QUOTA, FaultyStore
from harness import run_clew
from ledger import Ledger
from stores import moto, s3_settings

THROUGH_BUCKET = ["distributor.payloads=bucket", "compactor.poll_interval=500ms"]
UPLOADED, FAILED = "clew_distributor_payloads_total", "clew_distributor_payload_failures_total"


def payloads(server):
    return sorted((server.data / "bucket" / "payloads").glob("*"))


def send_through_bucket(server, ledger):
    """A shard that has only just got its leader takes no references yet."""
    def is_referenced():
        before = server.metric("clew_ingester_log_bytes_total")
        assert ledger.send(ledger.batch(traces=20))
        return server.metric("clew_ingester_log_bytes_total") - before < 100

    wait_until(is_referenced, "a reference in the log")


@pytest.fixture
def store():
    with contextlib.closing(moto()) as real, contextlib.closing(FaultyStore(real.port)) as proxy:
        yield proxy


def test_no_span_is_lost_while_zones_and_the_bucket_fail(clew, store):
    cluster = Cluster(clew, settings=[*THROUGH_BUCKET, "metastore.shards=3"], store=s3_settings(store.port, "/clew"))
    ledger = ClusterLedger(cluster)

    def wait_for_more(metric):
        before = {node: node.metric(metric) for node in cluster.alive()}
        wait_until(lambda: any(node.metric(metric) >= count + 2 for node, count in before.items()), f"more of {metric}")

    def is_upload(request):
        return request.command == "PUT" and "/payloads/" in request.path

    for node in cluster.nodes:
        node.errors_expected = True
    with Load(cluster, ledger, steady=True) as load:
        wait_for_more(UPLOADED)
        cluster.nodes[0].kill9()
        load.let_flow()
        cluster.nodes[0].start()
        store.rejects = lambda request: OVER_QUOTA if is_upload(request) else None
        wait_for_more(FAILED)
        load.let_flow()
        store.rejects = lambda request: None
        wait_for_more(UPLOADED)
        with store.failing(0.5):
            cluster.nodes[1].kill9()
            load.let_flow()
        cluster.nodes[1].start()
        wait_for_more(UPLOADED)
    cluster.verify(ledger)
    assert all(node.metric('clew_rpc_bytes_total{zone="other"}') > 0 for node in cluster.nodes)
    cluster.flush()
    wait_until(lambda: "payloads" not in cluster.fsck(), "the end of all payloads")
    cluster.verify(ledger)


@pytest.mark.parametrize("cause", ["does not exist", "checksum is wrong"])
def test_a_new_leader_waits_for_a_payload_and_takes_new_spans(clew, cause):
    server = clew(*THROUGH_BUCKET, "metastore.shards=1")
    server.errors_expected = True
    ledger = Ledger(server)
    send_through_bucket(server, ledger)
    earlier = list(ledger.acked)[-1]
    server.kill9()
    intact = {path: path.read_bytes() for path in payloads(server)}
    for path, content in intact.items():
        if cause == "does not exist":
            path.unlink()
        else:
            path.write_bytes(content[::-1])
    server.start()
    ledger.connect()
    for _ in range(3):
        wait_until(lambda: ledger.send(ledger.batch()), "an acknowledgement")
    refused = server.get(f"/api/v2/traces/{earlier}")
    assert refused.status == 503 and refused.text.startswith("shard 0: ") and cause in refused.text
    wait_until(lambda: "cannot read payloads/" in server.get("/status/health").text, "the verdict")
    assert server.metric("clew_ingester_payload_stalled") == 1
    checked = run_clew("fsck", "--addr", server.rpc_addr, "--data-dir", str(server.data))
    assert checked.returncode == 1 and "broken shard 0: cannot read payloads/" in checked.stdout, checked
    for path, content in intact.items():
        path.write_bytes(content)
    when_complete(ledger.verify_many)
    assert server.metric("clew_ingester_damaged_batches_total") == 0


def test_a_new_leader_catches_up_although_every_third_read_of_a_payload_fails(clew, store):
    server = clew(*THROUGH_BUCKET, "metastore.shards=1", *s3_settings(store.port, "/clew"))
    server.errors_expected = True
    ledger = Ledger(server)
    for _ in range(10):
        send_through_bucket(server, ledger)
    server.kill9()
    reads = itertools.count()

    def fail_every_third(request):
        is_read = request.command == "GET" and "/payloads/" in request.path
        return b"<Error><Code>BadRequest</Code></Error>" if is_read and next(reads) % 3 == 0 else None

    store.rejects = fail_every_third
    server.start()
    ledger.connect()
    when_complete(ledger.verify_many)
    assert 15 <= next(reads) < 40


def test_payloads_stay_until_their_flush_and_fsck_knows_them(clew):
    server = clew(*THROUGH_BUCKET, "metastore.shards=1")
    ledger = Ledger(server)
    send_through_bucket(server, ledger)
    # That of a distributor which died after its upload.
    orphan = server.data / "bucket" / "payloads" / f"{1:020}-{7:016x}"
    orphan.write_bytes(b"nothing refers to this")
    wait_until(lambda: not orphan.exists(), "the end of the orphan")
    fsck = ["fsck", "--repair", "--addr", server.rpc_addr, "--data-dir", str(server.data)]
    checked = run_clew(*fsck)
    assert checked.returncode == 0 and " payloads with recent spans" in checked.stdout, checked
    assert " 0 foreign" in checked.stdout
    server.kill9()
    server.start()
    when_complete(ledger.verify_many)
    for path in payloads(server):
        path.unlink()
    checked = run_clew(*fsck)
    assert checked.returncode == 1 and "of shard 0: missing from the bucket" in checked.stdout, checked
    server.flush()
    assert run_clew(*fsck).returncode == 0
    ledger.verify_many()


def test_no_payload_is_uploaded_while_the_cluster_can_go_back_to_the_earlier_release(clew):
    server = clew(*THROUGH_BUCKET, "metastore.feature_level_max=8")
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    assert (server.metric(UPLOADED), payloads(server)) == (0, [])


def test_a_distributor_writes_to_no_other_bucket_and_does_without_one(clew):
    cluster = Cluster(clew, settings=["metastore.shards=1"])
    settings = [*THROUGH_BUCKET, f"metastore.members=[{cluster.members}]", "node.name=alone"]
    distributor = clew(*settings, roles=["distributor"])
    ledger = Ledger(distributor)
    wait_until(lambda: ledger.send(ledger.batch()) and distributor.metric(FAILED), "an attempt at a payload")
    assert (distributor.metric(UPLOADED), payloads(distributor)) == (0, [])
    cluster.verify(ledger)
