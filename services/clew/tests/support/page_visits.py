"""Production traffic of some hours, and the requests that the pages of the web UI make about it."""

import time
from dataclasses import dataclass

import browser
from cluster import wait_until
from harness import Clew
from production_traffic import send_backdated

PAGES = ["", "incidents", "diagnose", "errors", "search", "map", "service/checkout", "slos", "usage"]


@dataclass
class PageRequest:
    path: str
    status: int
    partial: str
    # From the opening of the page until the response.
    seconds: float


def send_hours(server: Clew, hours: int, rate: int, *options: str) -> int:
    """Sends the traffic at once. Returns its end."""
    seconds = 3_600 * hours
    # Not at a multiple of five minutes, as the ranges of pages rarely are.
    end = int(time.time()) // 300 * 300 - 420
    send_backdated(server, server, end - seconds, seconds, rate, *options)
    server.flush()
    return end


def wait_for_sums(server: Clew, timeout: float) -> None:
    counters = ["clew_querier_rollup_merge_rounds_total", "clew_querier_rollup_checkpoint_rounds_total"]
    before = {name: server.metric(name) for name in counters}

    def are_complete() -> bool:
        waiting = server.metric("clew_querier_unmerged_rollup_periods") + server.metric("clew_querier_unsummed_blocks")
        return waiting == 0 and all(server.metric(name) >= rounds + 2 for name, rounds in before.items())

    wait_until(are_complete, "all rollups are summed", timeout)


def visit(server: Clew, pages: list[str], start: int, end: int) -> dict[str, list[PageRequest]]:
    recorded = browser.runner("ui_pages.mjs")("record", server, pages=pages, window=f"from={start}&to={end}")
    return {page: [PageRequest(**request) for request in requests] for page, requests in recorded.items()}
