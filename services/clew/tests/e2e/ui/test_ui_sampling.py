"""The bill of the real shop is halved from the page of sampling, in a real browser."""

from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qsl

import pytest

from compaction import FAST, blocks, wait_for
from harness import Clew
from shop_pages import minute, send_recording


def test_the_stored_bytes_are_halved_and_every_failed_trace_stays(
    clew: Callable[..., Clew], use: Callable[..., dict[str, Any]]
) -> None:
    server = clew(*FAST, "trace_horizon=1s", "querier.query_timeout=60s", "compactor.grace=62s")
    end = minute(1)
    for name in ("healthy", "healthy-later", "failing-payments"):
        window = send_recording(server, name, end)
        server.flush()
    # Merging shrinks the bucket, too, and must not count for the rules.
    wait_for(lambda: all(block["level"] > 0 for block in blocks(server)), "the flushes are merged")
    whole = {"start": dict(parse_qsl(window))["from"], "end": end}

    def stored() -> int:
        return sum(block["bytes"] for block in blocks(server))

    def failed() -> dict[str, set[str]]:
        found = server.found_ids("{ status = error }", limit=1_000, **whole)
        return {trace: set(server.trace_spans(trace)) for trace in found}
    before, failed_before = stored(), failed()
    assert len(failed_before) > 20

    shown = use("halve", server, window=window)
    assert "cannot be undone" in shown["question"]
    assert shown["current"].splitlines() == server.get("/api/sampling").json()["rules"]
    assert 45 <= shown["percent"] <= 50
    wait_for(lambda: stored() < before, "the rules are applied")
    assert stored() == pytest.approx(before * shown["percent"] / 100, rel=0.2)
    assert server.get("/api/usage", **whole).json()["stored"]["total_bytes"] == stored()
    assert failed() == failed_before
