"""Pages in a real browser, with the values that the real shop's own ledger and spans have."""

from collections.abc import Callable
from typing import Any

import pytest

from compaction import FAST, blocks, command, wait_for
from harness import Clew, Start, run_clew
from real_shop import NODES
from shop_pages import LEDGERS, minute, send_recording, send_scenario

Use = Callable[..., Any]
DAY = 86_400


def assert_ledger(shown: dict[str, Any], name: str) -> None:
    ledger = LEDGERS[name]
    assert shown["requests"] == ledger.requests
    assert shown["calls"] == {" -> ".join(NODES[end][2] for end in call.split(" -> ")): count
                              for call, (count, _) in ledger.calls.items()}
    assert shown["failures"] == ledger.requests["traefik"][1]


@pytest.mark.parametrize("presets", [["7d"], pytest.param(None, marks=pytest.mark.long)], ids=["longest", "all"])
def test_every_page_with_every_preset(clew: Start, use: Use, presets: list[str] | None) -> None:
    server = clew()
    send_recording(server, "bad-input")
    for shown in use("presets", server, presets=presets):
        assert_ledger(shown, "bad-input")


@pytest.mark.long
def test_charts_and_links(clew: Start, use: Use) -> None:
    """Each recording is within one minute."""
    server, end = clew(), minute(6)
    days = {"bad-input": 0, "missing-column": 1, "wrong-token": 7}
    for name, ago in days.items():
        send_recording(server, name, end - ago * DAY)
    shown = use("charts", server, end=end)
    assert shown["rates"] == pytest.approx([LEDGERS[name].requests["frontend"][0] / 60 for name in days], abs=0.006)
    assert shown["counts"] == [LEDGERS[name].requests["traefik"][0] for name in list(days)[:2]]
    assert shown["failures"] == [LEDGERS[name].requests["traefik"][1] for name in list(days)[:2]]


def test_expired_spans_are_still_counted(clew: Start, use: Use) -> None:
    server, hour = clew(*FAST, "compactor.window=1s"), minute(180) // 3600 * 3600
    window = send_recording(server, "bad-input", hour + 40 * 60)
    server.flush()
    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_for(lambda: {block["spans"] for block in blocks(server)} == {0}, "only rollups are left")
    assert_ledger(use("expired", server, window=window), "bad-input")
    for route in ("service-health", "service-graph", "errors", "changes", "diagnose", "service-history"):
        found = server.get_json(f"/api/{route}", start=hour + 35 * 60, end=hour + 45 * 60)
        assert "expired" in found["message"] and not found.keys() & {"suggestion", "silent_since"}, found
    assert found["times"] == [hour, hour + 3600]


@pytest.mark.long
def test_the_map_tells_a_cause_from_its_victims(clew: Start, use: Use) -> None:
    server = clew()
    window = send_scenario(server, end=minute(6), healthy=15, failing_payments=8)
    shown = use("cause", server, window=window)
    assert shown["causes"] == [["payments", "billing"]]
    assert shown["victims"] == [["frontend", "shop"], ["orders", "shop"], ["traefik"]]


def spans_of(server: Clew, query: str) -> tuple[str, list[Any]]:
    trace = server.found_ids(query, limit=1)[0]
    resources, _ = server.trace(trace)
    spans = [span for each in resources for scope in each.scope_spans for span in scope.spans]
    return trace, sorted(spans, key=lambda span: span.start_time_unix_nano)


@pytest.mark.long
def test_the_waterfall_folds_a_loop_and_shows_a_backlog(clew: Start, use: Use) -> None:
    server = clew()
    for name in ("n-plus-one", "backlog"):
        send_recording(server, name)
    loop, spans = spans_of(server, '{ name = "SELECT" } | count() > 5')
    queries = [span for span in spans if span.name == "SELECT"]
    late, spans = spans_of(server, "{ kind = consumer && trace:duration > 2s && trace:duration < 1m }")
    consumer = next(span for span in spans if span.kind == span.SPAN_KIND_CONSUMER)
    producer = next(span for span in spans if span.span_id == consumer.parent_span_id)
    shown = use("waterfall", server, loop=f"{loop}?span={queries[0].span_id.hex()}",
                late=f"{late}?span={consumer.span_id.hex()}")
    total = sum(span.end_time_unix_nano - span.start_time_unix_nano for span in queries)
    wait = consumer.start_time_unix_nano - producer.end_time_unix_nano
    assert shown == pytest.approx({"repeats": len(queries), "total": total, "wait": wait}, rel=0.006)


def test_clew_trace_opens_the_link_of_an_error_group(server: Clew) -> None:
    send_recording(server, "bad-input")
    at = ["--url", server.url, "--tenant", server.headers["x-scope-orgid"]]
    link = next(word for word in run_clew("errors", "--service", "orders", *at).stdout.split() if "#/trace/" in word)
    _, waterfall, errors = run_clew("trace", link, "--no-logs").stdout.split("\n\n")
    (selected,) = [line for line in waterfall.splitlines() if "[selected]" in line]
    assert "orders: " in selected and "frontend: POST -> orders [error]" in waterfall
    assert f"{selected.split()[0]}  java.lang.NullPointerException: Cannot invoke" in errors
    assert "at shop.Orders." in errors
