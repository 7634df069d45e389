"""The catalog is lost: with its backups, from them, without them. Every acknowledged span is found, once, or
the answer says what is missing."""

import json
import shutil

import pytest

from cluster import ClusterLedger, wait_until, when_complete
from harness import http, run_checked, run_clew
from ledger import Ledger, request, span
from separate_metastore import Apart, send


@pytest.fixture
def apart(clew):
    return Apart(clew)


@pytest.mark.long
def test_all_disks_of_the_metastore_are_lost_and_a_backup_is_restored(apart):
    ledger = ClusterLedger(apart)
    send(ledger)
    apart.flush()
    for text in ("first", "second"):
        run_checked("mark", text, "--name=a", f"--url={apart.nodes[0].url}")
    documents = {"/api/boards/a": {"panels": [{"title": "All", "query": "{ }"}]},
                 "/api/alert-rules/a": {"query": "{ } | rate() > 1"}}
    for path, document in documents.items():
        assert http("PUT", apart.nodes[0].url + path, json.dumps(document).encode()).status == 200
    rule = b"{filter: '{ .code = 409 }', status: error}"
    assert http("PUT", f"{apart.nodes[0].url}/api/failure-rules/a", rule).status == 200
    backup = apart.clew("catalog", "backup")
    assert backup.returncode == 0, backup.stderr
    listed = json.loads(apart.with_bucket("catalog", "list", "--json").stdout)
    # The metastore also makes backups by itself, and one of them may be listed first.
    [made] = [each for each in listed if each["backup"] in backup.stdout]
    assert made["objects"] > 0
    # Flushed after the backup, and not flushed at all.
    send(ledger, first=10)
    apart.flush()
    send(ledger, first=20)
    apart.lose_metastores()
    apart.start_metastores()
    # They wait, and begin no cluster over objects that it would not know.
    wait_until(lambda: "catalog restore" in apart.metastores[0].log_text(), "a word of it")
    dry = apart.restore("restore", "--dry-run")
    assert "nothing was changed" in dry.stdout and "objects with" in dry.stdout, dry
    apart.restore("restore")
    apart.wait_restored()
    apart.verify(ledger)
    history = run_checked("document", "history", "marker", "a", f"--url={apart.nodes[0].url}")
    assert "first" in history.stdout and "second" in history.stdout, history
    assert {path: apart.nodes[0].get_json(path) for path in documents} == documents
    # A member that has the catalog does not take another one.
    again = apart.clew("catalog", "restore")
    assert again.returncode == 1 and "has a catalog" in again.stderr, again
    send(ledger, first=30)
    apart.verify_once(ledger)
    wait_until(lambda: len(apart.status()["metastore"]["voters"]) == 3, "three voters")
    found = apart.fsck()
    assert found.returncode == 0 and "0 broken" in found.stdout, found.stdout + found.stderr
    assert "0 foreign" in found.stdout
    # Everything may stop and start, and it is all there.
    for node in apart.metastores + apart.nodes:
        node.kill9()
    for node in apart.metastores + apart.nodes:
        node.start(wait=False)
    for node in apart.metastores + apart.nodes:
        node.wait_ready(120)
    apart.wait_led()
    apart.verify(ledger)
    assert Ledger(apart.nodes[0]).send(request([span(b"a" * 16, b"a" * 8, code=409)]))
    assert "clew.failure_rule" in str(apart.nodes[0].get_complete(f"/api/v2/traces/{'61' * 16}"))


@pytest.mark.long
def test_a_file_is_restored_while_the_ingesters_are_away(apart, tmp_path):
    ledger = ClusterLedger(apart)
    send(ledger)
    apart.flush()
    backup = apart.clew("catalog", "backup").stdout.split(":")[0]
    kept = tmp_path / "backup"
    assert apart.with_bucket("catalog", "export", backup, str(kept)).returncode == 0
    # Shards grow, one is opened anew: the backup knows nothing of it.
    send(ledger, first=10)
    apart.flush()
    recovered = apart.clew("cluster", "recover", "0", "--force")
    assert recovered.returncode == 0, recovered.stderr
    assert apart.clew("catalog", "forget").returncode == 0
    apart.wait_led()
    send(ledger, first=20)
    for node in apart.nodes:
        node.kill9()
    apart.lose_metastores()
    shutil.rmtree(apart.bucket / "catalog")
    apart.start_metastores()
    none = apart.restore("restore", ok=False)
    assert none.returncode == 1 and "no backup" in none.stderr, none
    apart.restore("restore", "--file", str(kept))
    for node in apart.nodes:
        node.start(wait=False)
    apart.wait_restored()
    apart.verify_once(ledger)


def test_catalog_and_backups_are_lost_and_the_bucket_is_enough(clew):
    apart = Apart(clew, settings=["compactor.fan_in=2", "compactor.settle=0s", "compactor.cpu_share=1",
                                  "compactor.grace=11s", "querier.view_age_max=1s",
                                  "querier.query_timeout=10s"])
    ledger = ClusterLedger(apart)
    for number in range(5):
        send(ledger, batches=2, first=10 * number)
        apart.flush()

    def levels():
        listed = apart.clew("block", "list", "--json")
        return {block["level"] for block in json.loads(listed.stdout)}
    wait_until(lambda: max(levels()) >= 1, "a compaction")
    send(ledger, first=100)
    apart.lose_metastores()
    shutil.rmtree(apart.bucket / "catalog", ignore_errors=True)
    apart.start_metastores()
    apart.restore("rebuild", "--dry-run")
    apart.restore("rebuild", "--shards", "3")
    apart.wait_restored()
    apart.verify(ledger)
    send(ledger, first=200)
    apart.verify_once(ledger)
    found = apart.fsck()
    assert found.returncode == 0, found.stdout + found.stderr


@pytest.mark.long
def test_a_lost_majority_is_given_up_for_what_one_member_has(apart):
    ledger = ClusterLedger(apart)
    send(ledger)
    apart.flush()
    refused = apart.clew("catalog", "recover")
    assert refused.returncode == 1 and "majority" in refused.stderr, refused
    lost = apart.metastores[1:]
    apart.lose_metastores(lost)
    send(ledger, first=10)
    apart.restore("recover", "--dry-run")
    done = apart.restore("recover")
    assert "restart it" in done.stdout, done
    survivor = apart.metastores[0]
    assert survivor.wait_dead() == 1
    survivor.start(wait=False)
    apart.start_metastores(lost)
    apart.wait_restored()
    wait_until(lambda: len(apart.status()["metastore"]["voters"]) == 3, "three voters")
    apart.verify(ledger)
    send(ledger, first=20)
    apart.verify_once(ledger)


def test_an_old_backup_is_noticed_and_never_believed(apart):
    ledger = ClusterLedger(apart)
    send(ledger)
    apart.flush()
    assert apart.clew("catalog", "backup").returncode == 0
    kept = dict(ledger.acked)
    objects = set(apart.bucket.glob("flush/*/*/*"))
    ledger.acked = {}
    send(ledger, first=10)
    apart.flush()
    gone = ledger.acked
    # What was flushed since is lost with the catalog: nothing tells of it but the logs.
    lost = set(apart.bucket.glob("flush/*/*/*")) - objects
    for path in lost:
        path.unlink()
    shards = {int(path.parts[-3]) for path in lost}
    apart.lose_metastores()
    apart.start_metastores()
    apart.restore("restore")
    for node in apart.metastores:
        node.wait_ready(120)
    # Shards report one by one.
    wait_until(lambda: {each["shard"] for each in apart.ask_json("catalog", "gaps")["standing"]} == shards,
               "all shards that lost a flush stand")
    # Queries do not pass over it, and nothing is collected meanwhile.
    trace = next(iter(gone))
    wait_until(lambda: apart.nodes[0].trace(trace)[1], "a partial answer")
    found = apart.fsck()
    assert found.returncode == 1 and "still incomplete" in found.stdout, found
    wrong = next((shard for shard in range(3) if shard not in shards), 99)
    assert apart.clew("catalog", "accept", str(wrong)).returncode == 1

    def accept():
        listed = apart.ask_json("catalog", "gaps")
        for each in listed["standing"]:
            apart.clew("catalog", "accept", str(each["shard"]))
        return apart.is_led() and not listed["standing"] and {gap["shard"] for gap in listed["gaps"]} >= shards
    wait_until(accept, "every shard goes on, and has its gap listed")
    # What is there is found, and the answer says that something is not.
    def names_the_gap():
        spans, message = apart.nodes[0].trace(next(iter(kept)))
        assert spans and "entries" in message, message
        return True
    wait_until(names_the_gap, "an answer that names the gap")
    ledger.acked = {}
    assert wait_until(lambda: ledger.send(ledger.batch(number=99)), "an acknowledgement")
    assert apart.clew("catalog", "forget").returncode == 0
    ledger.acked.update(kept)
    wait_until(lambda: apart.verify(ledger) or True, "complete answers")


def test_a_gap_in_the_bucket_is_named_and_needs_consent(apart):
    ledger = ClusterLedger(apart)
    assert apart.clew("catalog", "backup").returncode == 0
    flushed = []
    for number in range(3):
        before = set(apart.bucket.glob("flush/*/*/*"))
        send(ledger, first=10 * number)
        apart.flush()
        flushed.append(set(apart.bucket.glob("flush/*/*/*")) - before)
    for path in flushed[1]:
        path.unlink()
    apart.lose_metastores()
    apart.start_metastores()
    refused = apart.restore("restore", ok=False)
    assert refused.returncode == 1 and "--accept-gaps" in refused.stderr, refused
    assert "gap: shard" in refused.stdout, refused
    apart.restore("restore", "--accept-gaps")
    apart.wait_restored()
    answer = wait_until(lambda: (found := apart.nodes[0].get("/api/search", q="{}")).status == 200 and found,
                        "an answer")
    assert answer.json()["status"] == "PARTIAL" and answer.headers["X-Clew-Partial"], answer


def test_the_leader_backs_up_and_keeps_so_many(clew):
    apart = Apart(clew, ingesters=1, settings=["metastore.backup_interval=1s",
                                               "metastore.backups_kept=2"])
    ledger = ClusterLedger(apart)

    def names():
        return sorted(path.name for path in (apart.bucket / "catalog").glob("*.backup"))
    seen = set()
    for number in range(4):
        send(ledger, batches=1, first=number)
        before = max(names(), default="")
        apart.flush()
        wait_until(lambda: max(names(), default="") > before, "a newer backup")
        seen |= set(names())
    assert len(seen) > 2
    wait_until(lambda: len(names()) == 2, "old ones are gone")
    leaders = [node for node in apart.metastores
               if node.metric("clew_metastore_backup_timestamp_seconds") > 0]
    assert len(leaders) >= 1
    assert sum(node.metric("clew_metastore_backup_failures_total") for node in leaders) == 0


def test_one_process_that_lost_its_disk_is_restored(clew):
    server = clew("metastore.backup_interval=1h", "ingester.flush.age_max=1h")
    server.errors_expected = True
    apart_bucket = server.dir / "elsewhere"
    assert server.stop() == 0
    shutil.rmtree(server.data)
    server.settings.append(f"bucket.url={apart_bucket}")
    server.start()
    ledger = Ledger(server)
    send(ledger)
    server.flush()
    assert run_clew("catalog", "backup", "--addr", server.rpc_addr).returncode == 0
    server.kill9()
    shutil.rmtree(server.data)
    server.start(wait=False)

    def restored():
        return run_clew("catalog", "restore", "--addr", server.rpc_addr).returncode == 0
    wait_until(restored, "a restore")

    def status():
        return run_clew("cluster", "status", "--json", "--addr", server.rpc_addr)
    # The metastore starts on the restored catalog only after the command has returned.
    wait_until(lambda: status().returncode == 0, "the metastore")
    # Its logs are gone with the disk, and nothing was in them that is not in the bucket.
    begun = [wait_until(lambda s=shard: run_clew(
        "cluster", "recover", str(s), "--addr", server.rpc_addr).returncode == 0, "a new log")
        for shard in range(len(json.loads(status().stdout)["shards"]))]
    assert begun
    server.wait_ready(60)
    # After a crash, only the operator can know that.
    assert run_clew("catalog", "forget", "--addr", server.rpc_addr).returncode == 0
    ledger.connect()
    when_complete(ledger.verify)
    send(ledger, first=50)
    ledger.verify()
