"""Each recorded fault of the real shop opens exactly one incident, and a healthy shop opens none."""

import time
from typing import Any

import pytest

from matrix import with_sample
from recorded_faults import FAULTS, RATE, assert_cause, is_near
from watched_service import list_incidents, wait_judged

# isort: split
from replay import Phase, replay

HEALTHY = Phase("healthy", 8)


def watch(server: Any, phases: list[Phase], end: int) -> list[dict[str, Any]]:
    replay(server.otlp_url, server.headers["x-scope-orgid"], phases, end, RATE, seed=len(phases))
    wait_judged(server)
    return list_incidents(server)


def minutes_ago(minutes: int) -> int:
    """Phases change within a minute, and at the same second in every run."""
    return (int(time.time()) // 60 - minutes) * 60 + 25


@pytest.mark.parametrize("name", with_sample(FAULTS, "stopped-redis"))
def test_a_fault_is_one_incident_from_its_onset_to_its_end(server: Any, name: str) -> None:
    recovery = minutes_ago(12)
    found = watch(server, [HEALTHY, Phase(name, 5)], recovery)
    assert [each["state"] for each in found] == ["open"], [each["verdict"] for each in found]
    assert_cause(found[0]["causes"][0], name, recovery - 300)
    assert is_near(found[0]["onset"], recovery - 300)

    later = watch(server, [HEALTHY], recovery + 480)
    assert [(each["id"], each["state"]) for each in later] == [(found[0]["id"], "ended")], [
        each["verdict"] for each in later]
    assert later[0]["causes"][0]["service"] == found[0]["causes"][0]["service"]
    assert is_near(later[0]["end"], recovery)


@pytest.mark.long
@pytest.mark.parametrize("name", ["healthy-later", "harmless-release", "noisy"])
def test_a_harmless_change_opens_none(server: Any, name: str) -> None:
    assert watch(server, [HEALTHY, Phase(name, 5)], minutes_ago(3)) == []
