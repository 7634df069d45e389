"""Answers equal the ledger when spans arrive as they do in production."""

import json

import pytest

from cluster import Cluster, wait_until
from harness import BINARY
from loadtest_command import needs_loadtest, run_loadtest

pytestmark = needs_loadtest


def assert_exact(report, slos):
    sent, verified = report["sending"]["totals"], report["verified"]
    assert verified["closed"] and verified["spans"] == sent["spans_acked"] > 0
    assert sent["attempts_retried"] > 0
    counts = verified["exact_counts"]
    assert len(counts) == 10 and all(counts.values()), counts
    assert {"Drilldown over HTTP", "Drilldown over gRPC"} < set(counts)
    assert counts["round of SLOs"] == 2 * slos
    assert set(counts) < set(report["dashboard"]["latencies"])


def test_back_dated_traffic_is_counted_exactly_and_a_wrong_ledger_is_noticed(server, tmp_path):
    ledger = tmp_path / "ledger.json"
    tenant = f"X-Scope-OrgID={server.headers['x-scope-orgid']}"
    target = ["--ledger", ledger, "--query-url", server.url, "--header", tenant, "--sample", "10"]
    command = "run --profile production --services 10 --rate 200 --spread 6s --concurrent-traces 8"
    report = run_loadtest(tmp_path, *command.split(), *target, "--otlp-url", f"http://{server.otlp_grpc}")
    assert_exact(report, slos=20)

    sent = json.loads(ledger.read_text())
    sent["data_set"]["traces"] *= 2
    ledger.write_text(json.dumps(sent))
    wrong = run_loadtest(tmp_path, "verify", *target, exit_code=1)["verified"]["findings"]["counts"]
    assert set(report["verified"]["exact_counts"]) < set(wrong)


@pytest.mark.long
@pytest.mark.xdist_group("load")
def test_three_nodes_count_exactly_despite_crashes_and_added_shards(tmp_path):
    command = "soak --profile production --nodes 3 --add-shards 2 --services 50 --rate 100 --duration 90s --sample 50"
    report = run_loadtest(tmp_path, *command.split(), "--server", BINARY, "--set", "metastore.shards=2")
    assert len(report["crashes"]) == 2 and report["shards"] == [2, 4]
    assert_exact(report, slos=100)


@pytest.mark.long
@pytest.mark.xdist_group("load")
@pytest.mark.parametrize(("nodes", "shards"), [(1, 96), (3, 12)])
def test_many_shards_count_exactly_in_heads_and_in_blocks(clew, tmp_path, nodes, shards):
    settings = [f"metastore.shards={shards}", "querier.leader_wait=25s"]
    if nodes == 1:
        entry = querier = clew(*settings)
    else:
        cluster = Cluster(clew, settings=settings)
        cluster.wait_healthy()
        entry, _, querier = cluster.nodes
    target = ["--ledger", tmp_path / "ledger.json", "--query-url", querier.url, "--sample", "10", "--timeout", "2m"]
    command = "run --profile production --services 10 --rate 200 --spread 20s --in-flight 16 --reads 0"
    sent = run_loadtest(tmp_path, *command.split(), *target, "--otlp-url", f"http://{entry.otlp_grpc}")["sending"]["totals"]
    wait_until(lambda: entry.flush() or True, "a flush")
    verified = run_loadtest(tmp_path, "verify", *target)["verified"]
    assert verified["closed"] and verified["spans"] == sent["spans_acked"] > 0
    assert all(verified["exact_counts"].values())
