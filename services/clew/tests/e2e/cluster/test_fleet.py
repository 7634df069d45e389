"""Span metrics, the service map and SLOs stay exact and cheap with many services."""

import json

import pytest

from harness import BINARY
from loadtest_command import needs_loadtest, run_loadtest

pytestmark = needs_loadtest


def fleet(tmp_path, *arguments, exit_code=0):
    return run_loadtest(tmp_path, "fleet", *arguments, exit_code=exit_code)


@pytest.mark.long
def test_totals_map_and_slos_equal_the_ledger_at_every_stage(tmp_path):
    # Each round has all operations and edges within one minute.
    report = fleet(tmp_path, "run", "--server", BINARY, "--services", 300, "--operations", 40, "--edges", 10_500,
                   "--rounds", 2, "--queries", "service-map")
    stages = {stage["stage"]: stage for stage in report["stages"]}
    assert list(stages) == ["fresh", "flushed", "merged", "expired"]
    for stage in stages.values():
        verified = stage["verified"]
        assert verified["findings"]["counts"] == {}
        assert verified["operations"] > 12_000 and verified["edges"] == 10_500 and verified["spans"] < 100_000
    fresh, flushed, merged, expired = (stage["stored"] for stage in stages.values())
    spans = stages["fresh"]["verified"]["spans"]
    assert 0 < fresh["spans"] < spans
    assert flushed["spans"] == merged["spans"] == spans
    assert merged["blocks"] < flushed["blocks"]
    assert expired["spans"] == 0 and expired["blocks"] > 0


def cold_bytes(tmp_path, services, rounds, *queries):
    """The bytes that each query reads from the bucket, after compaction and a restart."""
    report = fleet(tmp_path, "run", "--server", BINARY, "--services", services, "--rounds", rounds, "--minutes", 60,
                   "--id-names", 0, "--stages", "merged", "--queries", ",".join(queries))
    read = {cost["query"]: cost["first"]["bucket_bytes"] for cost in report["costs"]}
    assert all(read[query] > 0 for query in queries), read
    return read


@pytest.mark.long
def test_cost_depends_on_the_result_and_not_on_other_services_or_traffic(tmp_path):
    baseline = cold_bytes(tmp_path, 20, 2, "one-service", "service-map")
    more_services = cold_bytes(tmp_path, 200, 2, "one-service")
    assert more_services["one-service"] <= 2 * baseline["one-service"]
    more_spans = cold_bytes(tmp_path, 20, 20, "service-map")
    assert more_spans["service-map"] <= 1.5 * baseline["service-map"]


@pytest.mark.own_server
def test_steps_run_separately_and_notice_a_wrong_ledger(server, tmp_path):
    ledger = tmp_path / "ledger.json"
    target = ["--ledger", ledger, "--query-url", server.url]
    sent = fleet(tmp_path, "send", *target, "--otlp-url", f"http://{server.otlp_grpc}", "--services", 20,
                 "--rounds", 1, "--id-names", 0, "--flush")
    assert fleet(tmp_path, "verify", *target)["spans"] == sent["spans"]
    costs = fleet(tmp_path, "cost", *target, "--repeat", 1)
    series = {cost["query"]: cost["series"] for cost in costs}
    assert (series["all-services"], series["service-map"]) == (20, 200)

    ledger.write_text(json.dumps({**sent["spec"], "rounds": 2}))
    wrong = fleet(tmp_path, "verify", *target, exit_code=1)["findings"]["counts"]
    assert {"total", "all operations", "service map", "SLOs"} <= set(wrong)
