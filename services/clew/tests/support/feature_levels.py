"""Waits for a feature level, and reads responses that depend on it."""

from cluster import wait_until
from harness import assert_ok

READS, ROUNDS = (f"clew_querier_rollup_checkpoint_{name}_total" for name in ["reads", "rounds"])


def get(server, path, **parameters):
    answer = server.get(path, **parameters)
    assert_ok(answer, path)
    assert "X-Clew-Partial" not in answer.headers
    return answer.json()


def wait_for_level(server, level):
    wait_until(lambda: server.get("/status/cluster").json()["feature_level"]["level"] >= level, "the feature level")
