"""Settings for quick sampling, and counts that outlive it."""

import json
import time

from compaction import FAST


def sampled(*rules, least=2):
    return [*FAST, "trace_horizon=2s", f"compactor.sampling.rules={json.dumps(rules)}",
            f"compactor.sampling.traces_per_hour_min={least}"]


def whole_minutes():
    """A range that begins before the test and ends after it."""
    now = int(time.time()) // 60 * 60
    return {"start": now - 3_600, "end": now + 3_600}


def counted(server, query):
    """How many there are. Without examples, rollups answer what they can."""
    hint = "" if "with(" in query else " with(exemplars=false)"
    answer = server.get("/api/metrics/query_range", q=query + hint, step=60, **whole_minutes())
    assert answer.status == 200, answer
    return sum(float(sample["value"]) for series in answer.json()["series"] for sample in series["samples"])
