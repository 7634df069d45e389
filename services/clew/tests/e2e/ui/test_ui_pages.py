"""The first view of a page does not read in proportion to the spans of its range."""

from collections.abc import Callable
from typing import Any

import pytest

from harness import Clew
from loadtest_command import needs_loadtest
from page_visits import PAGES, send_hours, visit, wait_for_sums

pytestmark = needs_loadtest

# Scaled down, so that the smaller data set already has about as many blocks and traces as samples take.
SETTINGS = ["ingester.flush.spans_max=2000", "ingester.flush.drain_max=1s", "compactor.poll_interval=1h",
            "querier.estimate_above_spans=5000", "querier.merge_rollups_above=16KiB", "querier.incidents.enabled=false"]
RATE = 4
FAULT = "--fault=slow-service,service=checkout,delay=300ms,from=105m,for=15m"

# With ten times the spans, a page may inspect three times as many as before, or as its samples of traces
# take when they are full.
GROWTH_MAX = 3
SAMPLE_SPANS = 10_000

INSPECTED = "clew_querier_inspected_spans_total"


def start_with_traffic(clew: Callable[..., Clew], rate: int) -> tuple[Clew, int]:
    server = clew(*SETTINGS)
    end = send_hours(server, 2, rate, FAULT, "--services=10", "--concurrent-traces=8")
    wait_for_sums(server, 300)
    return server, end


def inspect_pages(server: Clew, end: int) -> dict[str, float]:
    """The spans that the requests of each page inspect, if nothing is cached."""
    spans = {}
    for page, requests in visit(server, PAGES, end - 3_600, end).items():
        assert [(request.status, request.partial) for request in requests] == [(200, "")] * len(requests), requests
        server.stop()
        server.start()
        for request in requests:
            assert server.get(request.path).status == 200, request
        spans[page] = server.metric(INSPECTED)
    return spans


def test_ten_times_the_spans_cost_a_page_little_more(clew: Callable[..., Clew],
                                                     use: Callable[..., list[dict[str, Any]]]) -> None:
    few = inspect_pages(*start_with_traffic(clew, RATE))
    server, end = start_with_traffic(clew, 10 * RATE)
    many = inspect_pages(server, end)
    growth = {page: round(many[page] / max(few[page], SAMPLE_SPANS), 1) for page in PAGES}
    assert max(growth.values()) <= GROWTH_MAX, (growth, few, many)

    # A single exact count exceeds the bound.
    hour, before = {"start": end - 3_600, "end": end}, server.metric(INSPECTED)
    assert server.get("/api/metrics/query", q="{} | count_over_time() by (span.db.system)", **hour).status == 200
    assert server.metric(INSPECTED) - before > GROWTH_MAX * max(SAMPLE_SPANS, *few.values())

    estimated, exact = use("countExactly", server, window=f"from={end - 3_600}&to={end}")
    assert "~" in estimated["service"] and "~" in estimated["traces"], estimated
    spans = server.get("/api/metrics/query", q="{} | count_over_time()", **hour).json()["series"][0]["value"]
    assert f"{round(spans):,} matching spans" in exact["traces"] and "~" not in exact["service"], exact

    quick, full = (server.get("/api/diagnose", quick=flag, **hour).json() for flag in ("true", "false"))
    assert quick["verdict"] == full["verdict"] and quick["causes"][0]["service"] == "checkout"

    # Short steps that stored sums lack are lengthened, unless they are minutes.
    histories = [server.get("/api/service-history", name="checkout", steps=steps, **hour).json() for steps in (30, 60)]
    assert [each["times"][2] - each["times"][1] for each in histories] == [300, 60]
    assert len({sum(sum(node["requests"]) for node in each["nodes"]) for each in histories}) == 1

    def values(query: str, **parameters: Any) -> dict[str, float]:
        found = server.get("/api/metrics/query", q=query, **hour, **parameters).json()
        assert found.get("estimated") == ("estimate" in parameters or None)
        return {str(series["labels"]): series["value"] for series in found["series"]}

    for query, error in [("{} | count_over_time() by (name)", 0.01),
                         ("{ nestedSetParent < 0 } | histogram_over_time(duration)", 0.01),
                         ("{ span.http.request.method != nil } | count_over_time()", 0.25)]:
        assert values(query, estimate="true") == pytest.approx(values(query), rel=error, abs=2), query
