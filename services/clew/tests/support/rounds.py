"""Traces that get one more span in each round, and the counts of these spans."""

import time

from ledger import span


def spans_of(traces, number):
    return [span(trace.to_bytes(16, "big"), bytes([number]) * 8, b"\1" * 8 if number > 1 else b"",
                 start=time.time_ns() - 120 * 10**9) for trace in traces]


def counts(server):
    (traceql,) = server.get("/api/metrics/query", q="{} | count_over_time()").json()["series"]
    calls = "sum(increase(traces_spanmetrics_calls_total[1h]))"
    (promql,) = server.get("/prometheus/api/v1/query", query=calls).json()["data"]["result"]
    return {traceql["value"], float(promql["value"][1])}
