"""Recorded faults of the real shop: alone, on a noisy host, and one after another."""

import time
from datetime import datetime
from typing import Any

import pytest

from matrix import with_sample
from real_shop import NODES

# isort: split
from replay import Phase, replay

from recorded_faults import FAULTS, MANIFEST, RATE, Json, assert_cause, is_near

NOISE = [Phase("cold-start", 1), Phase("healthy", 3), Phase("noisy", 1), Phase("healthy-later", 4, {"noisy": 0.2})]
IN_A_ROW = [
    ("expired-sessions", "stopped-redis"), ("stopped-redis", "dropped-index"), ("missing-column", "dropped-index"),
    ("rate-limited", "slow-provider"), ("hung-server", "backlog"), ("wrong-token", "stopped-service"),
    ("slow-release", "small-pool"), ("held-lock", "failing-payments"),
]
SCENARIOS = {
    **{name: [Phase("healthy", 7), Phase(name, 4)] for name in FAULTS},
    **{f"noise.{name}": [*NOISE, Phase(name, 4, {"noisy": 0.2})] for name in FAULTS},
    **{f"{first}.{second}": [Phase("healthy", 6), Phase(first, 4), Phase("healthy", 3), Phase(second, 4)]
       for first, second in IN_A_ROW},
    **{name: [Phase("healthy", 7), Phase(name, 4)] for name in ("healthy-later", "harmless-release", "noisy")},
    "noise": [*NOISE, Phase("healthy", 3)],
}


def send(server: Any, phases: list[Phase], rate: float = RATE) -> list[tuple[int, int]]:
    """Every run cuts the same traces into the same minutes. The last one is incomplete."""
    end = (int(time.time()) // 60 - 2) * 60 + 25
    return replay(server.otlp_url, server.headers["x-scope-orgid"], phases, end, rate).phases


def assert_diagnosis(found: Json, phases: list[Phase], times: list[tuple[int, int]]) -> None:
    faults = [(phase.recording, start) for phase, (start, _) in zip(phases, times, strict=True)
              if phase.recording in FAULTS]
    causes = found["causes"]
    assert bool(causes) == bool(faults), "alarm"
    if faults:
        assert_cause(causes[0], *faults[-1])
        assert "ended" not in causes[0] and causes[0]["service"] in found["verdict"], "verdict"
    for recording, _ in faults[:-1]:
        name = NODES[MANIFEST[recording].cause.component][2]
        assert name in [cause["service"] for cause in causes if cause.get("ended")], "earlier fault"


def assert_query_selects(server: Any, cause: Json) -> None:
    """The query of a cause finds its example, and about as many requests as it is said to hit."""
    if cause["kind"] in ("traffic", "queue"):
        return
    start, end = (int(datetime.fromisoformat(cause[key]).timestamp()) for key in ("since", "until"))
    traces = server.get_json("/api/search", q=cause["query"], start=start, end=end, limit=2_000)["traces"]
    assert cause["examples"]["bad"]["trace_id"].lstrip("0") in {trace["traceID"].lstrip("0") for trace in traces}
    # A delay also hits other operations than the one that the query names, and some only slightly.
    fewest = 0.6 if cause["kind"] in ("error", "more_calls") else 0.2
    assert fewest <= len(traces) / cause["requests_hit"] <= 1.6, "requests hit"


@pytest.mark.parametrize("name", with_sample(
    SCENARIOS, "noise.dropped-index", "hung-server", "small-pool", "busy-workers", "expired-sessions.stopped-redis"))
def test_the_first_cause_is_the_fault(server: Any, name: str) -> None:
    times = send(server, SCENARIOS[name])
    found = server.get_json("/api/diagnose", end=times[-1][1])
    assert_diagnosis(found, SCENARIOS[name], times)
    for cause in found["causes"]:
        assert_query_selects(server, cause)


def test_a_logged_exception_names_failures_that_are_over(server: Any) -> None:
    _, (onset, recovery), (_, end) = send(
        server, [Phase("healthy", 5), Phase("failing-payments", 4), Phase("healthy", 4)])
    found = server.get_json("/api/diagnose", end=end)
    (cause,) = found["causes"]
    assert_cause(cause, "failing-payments", onset)
    assert cause["ended"] and is_near(cause["until"], recovery)
    assert found["verdict"].startswith("payments failed in ") and found["verdict"].endswith(" UTC")
    assert cause["affected"]["failed"] == server.get_json("/api/errors", service="payments", end=end)["total"]
    assert cause["affected"]["failed"] < cause["affected"]["requests"]
