"""Spans count once (P3) and traces stay whole (P9), however late a retry or a part comes."""

import time

import pytest

from compaction import FAST, blocks, wait_for
from ledger import Ledger, request, span

HORIZON = 2
HOUR = 3_600 * 10**9
SHARDS = 2
TRACES = 50
SLOS = """
slos:
  - {name: all, service: shop, target: 99}
  - {name: cart, filter: '{ span.http.route = "/cart" }', target: 99}
"""


def outlast_horizon():
    """Lets the horizon pass, with the sixth by which filters are kept longer."""
    time.sleep(HORIZON * 1.25)


def make_traces(ledger, start, count=TRACES):
    """The roots and the children of new traces."""
    roots, children = [], []
    for _ in range(count):
        trace, root = ledger.random.randbytes(16), ledger.random.randbytes(8)
        roots.append(span(trace, root, name="root", start=start, http__route="/cart"))
        children.append(span(trace, ledger.random.randbytes(8), root, name="child", start=start, kind=1))
    return roots, children


def flush_other_spans(server, ledger):
    """Flushes every shard, which makes it drop the filters beyond the horizon."""
    spans = [span(ledger.random.randbytes(16), b"unshared") for _ in range(100)]
    assert ledger.send(request(spans, service="other"))
    server.flush()


def count(server):
    """What each kind of query makes of the spans of the service."""
    minute = int(time.time()) // 60 * 60

    def count_over_time(hint):
        query = '{ resource.service.name = "shop" } | count_over_time()' + hint
        answer = server.get_complete("/api/metrics/query_range", q=query, step=60, start=minute - 6 * 3_600,
                                     end=minute + 120)
        return sum(float(sample.get("value", 0)) for series in answer["series"] for sample in series["samples"])

    calls = 'sum(increase(traces_spanmetrics_calls_total{service="shop"}[6h]))'
    [series] = server.get_complete("/prometheus/api/v1/query", query=calls, time=minute + 120)["data"]["result"]
    return {
        "whole traces": len(server.found_ids('{ name = "root" } > { name = "child" }', limit=1_000)),
        "spans": [count_over_time(""), count_over_time(" with(exemplars=false)"), float(series["value"][1])],
        "requests": [slo["total"] for slo in server.get_complete("/api/slos")["slos"]],
    }


def exactly(traces):
    return {"whole traces": traces, "spans": [2 * traces] * 3, "requests": [traces] * 2}


@pytest.fixture
def start(clew, tmp_path):
    path = tmp_path / "slos.yaml"
    path.write_text(SLOS)
    settings = [f"trace_horizon={HORIZON}s", f"metastore.shards={SHARDS}", f"querier.slo.path={path}"]
    return lambda *more: clew(*settings, *more)


@pytest.mark.parametrize(("age", "levels"), [(0, 2), (3 * HOUR, 1)])
def test_a_retry_after_the_horizon_counts_once(start, age, levels):
    server = start(*FAST, "compactor.fan_in=2", f"compactor.levels={levels}", "compactor.window=3650d")
    ledger, began = Ledger(server), time.time_ns() - age
    repeated_roots, repeated_children = make_traces(ledger, began)
    late_roots, early_children = make_traces(ledger, began)
    assert ledger.send(request(repeated_roots + repeated_children + early_children))
    server.flush()
    outlast_horizon()
    flush_other_spans(server, ledger)
    assert server.metric("clew_ingester_late_traces_total") == 0

    # The queue of a collector has retries, the rest of traces, and traces that were never sent.
    new_roots, new_children = make_traces(ledger, began)
    marked = server.metric("clew_ingester_split_traces_total")
    assert ledger.send(request(repeated_roots + repeated_children + late_roots + new_roots + new_children))
    assert count(server) == exactly(3 * TRACES)
    server.flush()
    assert count(server) == exactly(3 * TRACES)
    assert server.metric("clew_ingester_late_traces_total") == 3 * TRACES
    assert server.metric("clew_ingester_split_traces_total") - marked == pytest.approx(2 * TRACES, abs=5)

    # Each shard has four flushes now. With one level, the two copies stay in different blocks.
    flush_other_spans(server, ledger)
    wait_for(lambda: len(blocks(server)) == SHARDS * 4 // 2**levels, "the flushes are merged")
    assert count(server) == exactly(3 * TRACES)
