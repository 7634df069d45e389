"""The recorded faults of the real shop, and their true causes."""

import datetime
from typing import Any

from real_shop import NODES

# isort: split
from recording import load_manifest

Json = dict[str, Any]
MANIFEST = load_manifest()
FAULTS = [name for name, entry in MANIFEST.items() if entry.cause]
# Traces per minute, including health checks and polling.
RATE = 150
KINDS = {
    "error": "error", "unavailable": "error", "slow_call": "call", "saturation": "call", "own_time": "own_time",
    "more_calls": "more_calls", "pool": "wait", "backlog": "queue",
}


def is_near(text: str, seconds: int) -> bool:
    return abs(datetime.datetime.fromisoformat(text).timestamp() - seconds) < 120


def assert_cause(cause: Json, recording: str, onset: int) -> None:
    expected = MANIFEST[recording].cause
    assert (cause.get("namespace", ""), cause["service"]) == NODES[expected.component][1:], "service"
    assert cause["kind"] == KINDS[expected.kind], "kind"
    assert cause.get("waits_for_server", False) == (expected.kind == "saturation"), "wait"
    assert [text for text in expected.evidence if text not in cause["summary"]] == [], "evidence"
    assert [text for text in ("network", ".port", "timeouts") if text in cause["summary"]] == [], "advice"
    assert is_near(cause["since"], onset), "onset"
    assert set(cause["examples"]) == {"bad", "normal"}, "examples"
