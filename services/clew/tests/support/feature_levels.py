"""Blocks with the counting rules of an early feature level, and responses that depend on them."""

from harness import assert_ok

# A process with these variables flushes with the counting rules V1, as 0.2.0 did.
OLD_RULES = {"FAILPOINTS": "flush::old_rules=return"}

READS, ROUNDS = (f"clew_querier_rollup_checkpoint_{name}_total" for name in ["reads", "rounds"])


def get(server, path, **parameters):
    answer = server.get(path, **parameters)
    assert_ok(answer, path)
    assert "X-Clew-Partial" not in answer.headers
    return answer.json()
