"""TraceQL metrics are the same from spans, from rollups and from cached results. Samples say that they are."""

import itertools
import time

import pytest

from ledger import Ledger, request, span
from queued_orders import QueuedOrders

FUNCTIONS = ["rate()", "count_over_time() by (name, status)", "avg_over_time(duration) by (kind)",
             "sum_over_time(duration)", "quantile_over_time(duration, .5, .99) by (resource.service.name)"]


@pytest.fixture
def orders(server):
    orders = QueuedOrders(200, 3)
    orders.place(range(200), server)
    server.flush()
    orders.handle(range(200), server)
    return orders


def test_rollups_give_the_same_series_as_spans(server, orders):
    for function in FUNCTIONS:
        for path, shift in [("query_range", 0), ("query", 0), ("query", 94)]:
            times = {"start": orders.start + shift, "end": orders.end - 3 * shift}
            summed, scanned = (orders.traceql(server, f"{{ {condition} }} | {function}", path, **times)
                               for condition in ["true", "span.order >= 0"])
            assert summed and summed == scanned
        response = orders.get(server, "/api/metrics/query_range", q="{} | " + function, step="60s", explain="true")
        assert "count in rollups" in [step["step"] for step in response["explain"]["steps"]]
        assert any(series.get("exemplars") for series in response["series"])


def test_a_refresh_does_not_count_unchanged_blocks(server, orders):
    server.flush()

    def refresh(query, minutes):
        response = orders.get(server, "/api/metrics/query_range", q=query, step="15s",
                              start=orders.start - 60 * minutes)
        (series,) = response["series"]
        values = {sample["timestampMs"]: sample["value"] for sample in series["samples"] if sample.get("value")}
        return values, bool(series["exemplars"]), int(response["metrics"].get("inspectedSpans", 0)) > 0

    for query in ["{ span.order > 7 } | rate()", "{ span.order % 2 = 0 } | quantile_over_time(duration, .5)"]:
        values, *first = refresh(query, 5)
        assert values and first == [True, True]
        assert refresh(query, 4) == refresh(query, 9) == (values, True, False)


def test_sample_is_exact_unless_the_scan_exceeds_its_limits(clew):
    server = clew("querier.query.inspected_spans_max=1000", "metastore.shards=1")
    assert Ledger(server).send(request([span(n.to_bytes(16, "big"), b"\1" * 8, a=n, b=0) for n in range(1, 3201)]))
    server.flush()

    def count(condition, hint):
        return server.get("/api/metrics/query", q=f"{{ {condition} }} | count_over_time() {hint}")

    exact = count("span.a <= 77 && !(link.a = 1)", "with(sample=true)")
    assert exact.json()["series"][0]["value"] == 77 and "X-Clew-Partial" not in exact.headers
    assert count("!(link.a = 1)", "").status == 400
    for hint, one_in in [("true", 10), ("0.25", 4), ("0.5", 20)]:
        sampled = count("!(link.a = 1)", f"with(sample={hint})")
        assert sampled.json()["series"][0]["value"] == 3200
        assert f"estimated from a sample of one in {one_in}" in sampled.headers["X-Clew-Partial"]


def test_unequal_blocks_are_scaled_by_their_spans(clew):
    server = clew("querier.estimate_above_spans=10", "metastore.shards=1", "compactor.poll_interval=1h")
    start, sizes, ids = int(time.time()) - 600, [5, 20] * 15, itertools.count(1)
    for second, size in enumerate(sizes, 1):
        spans = [span(next(ids).to_bytes(16, "big"), b"\1" * 8, start=(start + second) * 10**9 - 10**8, a=1)
                 for _ in range(size)]
        assert Ledger(server).send(request(spans))
        server.flush()

    def count(seconds, hint="", **parameters):
        response = server.get("/api/metrics/query", q="{ span.a = 1 } | count_over_time() " + hint, start=start,
                              end=start + seconds, **parameters)
        body = response.json()
        return body["series"][0]["value"], "X-Clew-Partial" in response.headers, body.get("estimated", False)

    assert count(30, "with(sample=true)") == (sum(sizes), True, False)
    assert count(30, estimate="true") == (sum(sizes), False, True)
    assert count(30, "with(sample=true)", headers={"FromAlert": "true"}) == (sum(sizes), False, False)
    # These are more spans than may be decoded, but the index decides them all.
    assert count(10, "with(sample=true)") == (sum(sizes[:10]), False, False)
    assert count(4, estimate="true") == (sum(sizes[:4]), False, False)
