"""Traces around the edges of hours, days and years, which data that follows the clock meets only by luck."""

import datetime

import pytest

from ledger import SECOND, Ledger, request, span


@pytest.mark.parametrize("edge", ["2024-05-17T13:00Z", "2024-03-01T00:00Z", "2025-01-01T00:00Z"])
def test_every_span_is_found_and_counted_on_its_side_of_an_edge(server, edge):
    edge, ledger = int(datetime.datetime.fromisoformat(edge).timestamp()), Ledger(server)
    before, across, after = (bytes([number]) * 16 for number in (1, 2, 3))
    assert ledger.send(request([span(before, b"00000001", start=(edge - 30) * SECOND),
                                span(across, b"00000002", name="root", start=edge * SECOND - 1)]))
    server.flush()
    assert ledger.send(request([span(across, b"00000003", b"00000002", name="child", start=edge * SECOND + 1),
                                span(after, b"00000004", start=(edge + 30) * SECOND),
                                span(after, b"00000005", b"00000004", start=(edge + 31) * SECOND)]))
    for _ in ("partly in the head", "in blocks"):
        assert server.found_ids('{ name = "root" } > { name = "child" }', start=edge - 60, end=edge + 60) == [
            across.hex()]
        for end, traces, spans in [(edge, [across, before], 2), (edge + 3600, [after, across], 3)]:
            window = {"start": end - 3600, "end": end}
            assert server.found_ids("{}", **window) == [each.hex() for each in traces]
            (series,) = server.get("/api/metrics/query", q="{} | count_over_time()", **window).json()["series"]
            assert series["value"] == spans
            calls = "sum(increase(traces_spanmetrics_calls_total[1h]))"
            (series,) = server.get("/prometheus/api/v1/query", query=calls, time=end).json()["data"]["result"]
            assert float(series["value"][1]) == spans
        server.flush()
