"""A span that was sent twice counts once, also when only rollups are left of it."""

import time

import pytest

from cluster import wait_until
from compaction import FAST, command, stored_spans
from ledger import Ledger, request, span
from span_counts import counted


def total(server, metric):
    result = server.get("/prometheus/api/v1/query", query=f"sum(increase({metric}[3h]))").json()["data"]["result"]
    return sum(round(float(series["value"][1])) for series in result)


@pytest.mark.parametrize("window", ["1s", "3650d"])
@pytest.mark.parametrize("is_whole", [True, False])
def test_copies_that_no_merge_has_joined_count_once(clew, window, is_whole):
    server = clew(*FAST, f"compactor.window={window}", "compactor.fan_in=100", "metastore.shards=1")
    ledger = Ledger(server)
    traces = [ledger.random.randbytes(16) for _ in range(50)]
    callers = request([span(trace, b"client-1", kind=3) for trace in traces], "shop")
    callees = request([span(trace, b"server-1", b"client-1") for trace in traces], "stock")
    assert ledger.send(callers) and ledger.send(callees)
    server.flush()
    first_window = int(time.time())
    wait_until(lambda: int(time.time()) > first_window, "the next window")
    assert ledger.send(callees) and (not is_whole or ledger.send(callers))
    server.flush()
    calls = 'traces_service_graph_request_total{client="shop", server="stock"}'
    assert stored_spans(server) == (200 if is_whole else 150)
    assert (counted(server), total(server, calls)) == (100, 50)

    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_until(lambda: stored_spans(server) == 0, "only rollups")
    assert (counted(server), total(server, calls)) == (100, 50)
