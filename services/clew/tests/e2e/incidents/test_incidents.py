"""Simulated incidents, diagnosed without hints."""

import sys
import time

import pytest

from loadtest_command import needs_loadtest
from matrix import with_sample
from repository import ROOT

SIMULATOR = ROOT / "loadtest/diagnose"
sys.path.append(str(SIMULATOR))

import incidents  # noqa: E402
import scenarios  # noqa: E402

# Every run cuts the same traces into the same minutes. The last one is incomplete.
SECOND_OF_MINUTE = 25
# These need more traffic: one for ten failures, the other to tell its version from chance.
FEW_FAILURES = {"rare-exception", "failing-rollout"}


@pytest.fixture(scope="module")
def tenants(clew_of_module):
    # Spans are sent at full speed, so on a busy machine a query waits long for them to be indexed.
    return clew_of_module("multitenancy_enabled=true", "querier.leader_wait=25s")


def recent_end():
    """Far enough in the past to ask as of a minute later."""
    return (int(time.time()) // 60 - 2) * 60 + SECOND_OF_MINUTE


@needs_loadtest
@pytest.mark.parametrize("name", with_sample(scenarios.SCENARIOS, "bad-pod", "pool", "harmless-release"))
def test_an_incident_is_diagnosed_and_the_verdict_holds(tenants, name):
    scenario = scenarios.SCENARIOS[name]
    rate = 90 if name in FEW_FAILURES else 40
    case = incidents.Case(name, seed=1, rate=rate, minutes=max(6, scenario.min_minutes))
    sent = incidents.send_case(case, tenants.otlp_url, recent_end())
    assert all(count >= incidents.MIN_AFFECTED for count in sent.affected["now"]), sent
    for when, offset in incidents.OFFSETS.items():
        diagnosis = incidents.diagnose(tenants.url, case.tenant, sent.end + offset)
        outcome, reason = incidents.judge(scenario, sent.affected[when], diagnosis)
        assert outcome in incidents.PASSING, f"{when}: {reason}: {diagnosis['verdict']}"


@pytest.mark.parametrize(("causes", "affected", "outcome"), [
    ([("own_time", "catalog", "catalog-7d9c5-1")], 10, "right"),
    ([("own_time", "catalog", "catalog-7d9c5-2")], 10, "MISS"),
    ([("call", "catalog", "catalog-7d9c5-1")], 10, "MISS"),
    ([], 10, "MISS"),
    ([], 9, "few"),
    ([("own_time", "catalog", "catalog-7d9c5-1"), ("own_time", "cart", "cart-7d9c5-1")], 9, "WRONG"),
])
def test_the_scorer_checks_kind_service_and_attribute(causes, affected, outcome):
    diagnosis = {"causes": [
        {"kind": kind, "service": service, "only": [{"attribute": "resource.k8s.pod.name", "value": pod}]}
        for kind, service, pod in causes
    ]}
    assert incidents.judge(scenarios.SCENARIOS["bad-pod"], [affected], diagnosis)[0] == outcome
