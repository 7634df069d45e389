"""A single node without a volume: whatever it has acknowledged is in the bucket when it has stopped."""

import shutil
import threading
import time

import pytest

from cluster import wait_until, when_complete
from harness import http, run_clew
from ledger import Ledger
from stores import s3_settings

FLUSHED = "all spans are in the bucket"
SLO = b'{"service": "shop", "faster_than": "1s", "target": 99}'


@pytest.fixture
def settings(proxy):
    return [*s3_settings(proxy.port, f"/{time.time_ns()}"), "ingester.flush.age_max=1h", "metastore.shards=2"]


def replace(server, name):
    """Starts a successor with an empty disk, by the steps of the guide."""
    shutil.rmtree(server.data)
    server.log.unlink()
    server.settings.append(f"node.name={name}")
    server.errors_expected = True
    server.start(wait=False)
    for command in (["catalog", "restore"], ["cluster", "recover", "0"], ["cluster", "recover", "1"],
                    ["catalog", "resume"]):
        wait_until(lambda words=command: run_clew(*words, "--addr", server.rpc_addr).returncode == 0, str(command))
    server.wait_ready()


def assert_healthy(server):
    verdict = server.get("/status/health").text
    assert "Clew is healthy" in verdict, verdict
    return True


def test_a_successor_with_another_name_flushes_too(clew, settings):
    server = clew(*settings, "node.name=first")
    ledger = Ledger(server)
    for successor in ("second", "third"):
        batch = ledger.batch()
        wait_until(lambda batch=batch: ledger.send(batch), "an acknowledgement")
        assert server.stop() == 0 and FLUSHED in server.log_text()
        replace(server, successor)
        ledger.connect()
        when_complete(ledger.verify)
        wait_until(lambda: assert_healthy(server), "a healthy verdict")
        assert [node["node"] for node in server.get("/status/cluster").json()["nodes"]] == [successor]


def test_nothing_is_acknowledged_while_the_final_flush_uploads(clew, proxy, settings):
    server = clew(*settings)
    distributor = clew(f"metastore.members={server.rpc_addr}", "distributor.leader_wait=100ms", roles=["distributor"])
    ledger, remote = Ledger(server), Ledger(distributor, seed=2)
    assert ledger.send(ledger.batch()) and remote.send(remote.batch())
    uploading, resumed = threading.Event(), threading.Event()

    def hold_uploads(request):
        if request.command == "PUT" and "/flush/" in request.path:
            uploading.set()
            resumed.wait(60)
        return False

    proxy.denies = hold_uploads
    server.process.terminate()
    assert uploading.wait(60)
    try:
        imported = http("POST", server.url + "/api/import", ledger.batch().SerializeToString())
        slo = http("PUT", server.url + "/api/slos/late", SLO)
        forwarded = remote.send(remote.batch(), timeout=2)
        assert [imported.status, slo.status, forwarded] == [503, 503, False]
        assert imported.headers["Retry-After"] and "shutting down" in imported.text
        assert len(server.found_ids("{}", limit=100)) == 10
    finally:
        resumed.set()
    assert server.wait_dead() == 0 and FLUSHED in server.log_text()
    distributor.kill9()
    replace(server, "successor")
    remote.server = server
    when_complete(ledger.verify)
    when_complete(remote.verify)
