"""Once a deletion is done, no disk and no object has the deleted value."""

import json
import random
from urllib.parse import urlencode

import pytest

from checkpoints import flush_and_sum
from cluster import Cluster, ClusterLedger, wait_until
from compaction import FAST, blocks, command, files_with, wait_for_deletions
from harness import http, run_checked
from ledger import Ledger, request, span
from span_counts import counted

# Compression must leave it as it is, or a search of the files would prove nothing.
ADDRESS = "Jq7xW-zK4@v9Yb.org"
NAME = f"GET /user/{ADDRESS}"


def send(ledger, name="GET /", resource=None, **attributes):
    one = span(ledger.random.randbytes(16), ledger.random.randbytes(8), name=name, **attributes)
    wait_until(lambda: ledger.send(request([one], **resource or {})), "an acknowledgement")


def send_address(ledger):
    """Random bytes around it keep the batch from being compressed."""
    one = span(ledger.random.randbytes(16), ledger.random.randbytes(8), user=ADDRESS)
    one.attributes.add(key="noise").value.bytes_value = random.Random(1).randbytes(60_000)
    wait_until(lambda: ledger.send(request([one])), "an acknowledgement")


def delete(server, *arguments):
    return run_checked("delete", "--url", server.url, *arguments)


def span_names(server):
    return server.get("/prometheus/api/v1/label/span_name/values", start=0).json()["data"]


def expire_spans(server):
    server.flush()
    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_until(lambda: blocks(server) and all(block["spans"] == 0 for block in blocks(server)), "only rollups")
    assert command(server, "tenant", "set", "single-tenant").returncode == 0


def test_a_deleted_trace_leaves_the_log_and_the_disk_cache(clew, tmp_path):
    server = clew(*FAST, f"querier.disk_cache.path={tmp_path}", "compactor.fan_in=100", "metastore.shards=1")
    ledger = Ledger(server)
    send_address(ledger)
    send(ledger, user="somebody else")
    assert [path.suffix for path in files_with(ADDRESS, server.data / "raft")] == [".log"]
    # A restart moves the entry from the write-ahead log to a blob file.
    server.kill9()
    server.start()
    assert ".blob" in [path.suffix for path in files_with(ADDRESS, server.data / "raft")]
    server.flush()
    [trace] = server.found_ids(f'{{ span.user = "{ADDRESS}" }}')
    [replaced] = [block["object"].replace("/", "+") for block in blocks(server)]
    wait_until(lambda: server.trace(trace) and list(tmp_path.rglob(f"{replaced}@*")), "cached sections")

    delete(server, "--query", f'{{ span.user = "{ADDRESS}" }}')
    wait_for_deletions(server)
    assert files_with(ADDRESS, server.data, tmp_path) == []
    assert list(tmp_path.rglob(f"{replaced}@*")) == []
    server.kill9()
    server.start()
    assert len(server.found_ids("{}")) == 1


def test_a_removed_tenant_leaves_the_logs_and_the_backups(clew):
    server = clew(*FAST)
    send_address(Ledger(server))
    mute = {"filter": {"operation": NAME}, "duration": "1h"}
    created = http("POST", f"{server.url}/api/mutes", json.dumps(mute).encode(), {"Content-Type": "application/json"})
    assert created.status < 300, created
    assert command(server, "catalog", "backup").returncode == 0
    assert files_with(NAME, server.data / "raft")
    earlier = set((server.data / "bucket" / "catalog").rglob("*.*"))
    assert earlier

    assert http("DELETE", f"{server.url}/api/tenant?name=single-tenant").status == 200
    wait_for_deletions(server)
    assert files_with(ADDRESS, server.data) == []
    assert not any(backup.exists() for backup in earlier)


def test_a_deletion_waits_for_a_replica_that_is_down(clew):
    cluster = Cluster(clew, settings=[*FAST, "metastore.shards=1"])
    first, _, absent = cluster.nodes
    send_address(ClusterLedger(cluster))
    wait_until(lambda: all(files_with(ADDRESS, node.data / "raft") for node in cluster.nodes), "three copies")
    absent.kill9()
    wait_until(lambda: delete(first, "--query", f'{{ span.user = "{ADDRESS}" }}'), "a deletion")
    wait_until(lambda: not files_with(ADDRESS, *(node.data for node in cluster.nodes[:2])), "the erasure of two")
    assert files_with(ADDRESS, absent.data / "raft")
    assert not any(deletion["done"] for deletion in first.get("/api/deletions").json()["deletions"])

    absent.start()
    wait_for_deletions(first)
    assert files_with(ADDRESS, *(node.data for node in cluster.nodes)) == []


def test_the_sums_of_rollups_from_before_a_deletion_are_erased(clew):
    server = clew(*FAST, "querier.merge_rollups_above=1")
    ledger = Ledger(server)
    send(ledger, name=NAME)
    send(ledger)
    flush_and_sum(server)
    earlier = [path for path in (server.data / "bucket" / "merged-rollups").rglob("*") if path.is_file()]
    assert earlier
    delete(server, "--query", f'{{ name = "{NAME}" }}')
    wait_until(lambda: all(it["done"] for it in server.get("/api/deletions").json()["deletions"]), "done", 240)
    assert not any(path.exists() for path in earlier)
    assert (span_names(server), counted(server)) == (["GET /"], 1)


def test_an_abandoned_log_is_erased(clew):
    server = clew(*FAST, "metastore.shards=1")
    send_address(Ledger(server))
    assert command(server, "cluster", "recover", "0", "--force").returncode == 0
    send(Ledger(server, seed=2))
    assert files_with(ADDRESS, server.data / "raft")
    assert http("DELETE", f"{server.url}/api/tenant?name=single-tenant").status == 200
    wait_for_deletions(server)
    assert files_with(ADDRESS, server.data) == []


@pytest.mark.parametrize("query", [f'{{ "{ADDRESS}" }}', f'{{ span.user = "{ADDRESS}" }}'])
def test_a_query_deletes_the_names_that_have_outlived_their_spans(clew, query):
    server = clew(*FAST, "compactor.window=1s")
    ledger = Ledger(server)
    send(ledger, name=NAME)
    send(ledger)
    expire_spans(server)
    for narrower in (['{ span.method = "GET" }'], [query, "--since", "1h"], [query[:-1] + "&& status = error }"]):
        delete(server, "--query", *narrower)
    would = delete(server, "--query", query, "--dry-run")
    assert "that have the value go, too: 1" in would.stdout + would.stderr, would
    assert span_names(server) == ["GET /", NAME]

    delete(server, "--query", query)
    wait_for_deletions(server)
    assert (span_names(server), counted(server)) == (["<deleted>", "GET /"], 2)
    assert files_with(ADDRESS, server.data) == []


def test_a_name_stays_while_other_traces_have_it(server):
    send(Ledger(server), name=NAME)
    response = http("POST", f"{server.url}/api/deletions?" + urlencode({"q": f'{{ span.user = "{ADDRESS}" }}'}),
                    headers=server.headers).json()
    assert response["deletions"] == [] and "search for it as a phrase" in response["warnings"][0]
    assert span_names(server) == [NAME]


def test_service_health_forgets_a_deleted_owner(clew):
    server = clew(*FAST)
    ledger = Ledger(server)
    send(ledger)
    send(ledger, name="owned", resource={"service__owner": ADDRESS})
    assert ADDRESS in server.get("/api/service-health").text
    delete(server, "--series", "owned", "--with-traces")
    wait_for_deletions(server)
    health = server.get("/api/service-health")
    assert '"shop"' in health.text and ADDRESS not in health.text, health
