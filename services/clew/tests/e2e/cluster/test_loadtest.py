"""The load test's own trials against the real binary, in their shortest form."""

import itertools

import pytest

from harness import BINARY
from loadtest_command import needs_loadtest, run_loadtest

pytestmark = needs_loadtest


def loadtest(tmp_path, *arguments, timeout=300):
    """One run against a server that it starts itself; its report."""
    return run_loadtest(tmp_path, *arguments, "--server", BINARY, timeout=timeout)


def parts_of(name, figures):
    """What is measured of the parts of a figure: those that are set in below it."""
    at = [figure["name"] for figure in figures].index(name)
    parts = itertools.takewhile(lambda figure: figure["name"].startswith(" "), figures[at + 1:])
    return [part["measured"] for part in parts]


def test_the_benchmark_measures_and_checks_everything(tmp_path):
    report = loadtest(tmp_path, "bench", "--traces", "200", "--repeat", "1", "--class-time", "10ms")
    figures = {figure["name"].strip(): figure["measured"] for figure in report["figures"]}
    for phase in ["receive", "log", "index", "build"]:
        assert figures[phase] > 0, f"{phase}: {figures}"
    stored = "bytes per span in the bucket"
    sections = parts_of(stored, report["figures"])
    assert len(sections) > 10
    assert sum(sections) == pytest.approx(figures[stored])
    assert figures["peak memory, MB"] > 1
    assert len(report["queries"]) == 26
    assert all(query["must"] for query in report["queries"])
    assert report["wrong"] == []


@pytest.mark.long
def test_long_statements_and_prompts_are_stored_and_found(tmp_path):
    report = loadtest(tmp_path, "bench", "--long-texts", "--traces", "64", "--repeat", "1", "--class-time", "1ms")
    assert report["data_set"]["long_texts"]
    assert report["wrong"] == []


@pytest.mark.long
def test_a_crash_in_the_middle_of_a_soak_loses_and_doubles_nothing(tmp_path):
    report = loadtest(tmp_path, "soak", "--duration", "6s", "--rate", "1500", "--reads", "10")
    assert report["data_set"]["tenants"] == 3
    sent, verified = report["sending"]["totals"], report["verified"]
    [crash] = report["crashes"]
    assert crash["at_seconds"] < 6 and crash["away_seconds"] > 0
    assert verified["closed"] and verified["spans"] == sent["spans_acked"] > 0
    assert verified["findings"]["counts"] == {}


@pytest.mark.long
@pytest.mark.xdist_group("load")
def test_nodes_of_a_cluster_are_killed_under_load_and_nothing_is_lost(tmp_path):
    report = loadtest(tmp_path, "soak", "--nodes", "3", "--duration", "12s", "--rate", "500",
                      "--reads", "10")
    sent, verified = report["sending"]["totals"], report["verified"]
    assert len(report["crashes"]) == 2
    assert all(crash["unanswered_seconds"] > 0 for crash in report["crashes"])
    assert verified["closed"] and verified["spans"] == sent["spans_acked"] > 0
    assert verified["findings"]["counts"] == {}


@pytest.mark.long
def test_overload_is_refused_with_a_hint_and_acks_stay_true(tmp_path):
    # A limit of the tenant's rate is reached on any machine, and with few spans.
    report = loadtest(tmp_path, "overload", "--duration", "3s", "--sample", "100",
                      "--set", "distributor.tenant_rate_bytes=1MiB",
                      "--set", "distributor.tenant_burst_bytes=1MiB")
    overload = report["overload"]
    assert overload["refused"] == overload["hinted"] > 0
    assert overload["unanswered"] == 0
    assert overload["taken"] > 0
    assert overload["peak_rss_bytes"] <= overload["memory_max"]
    assert report["verified"]["findings"]["counts"] == {}
