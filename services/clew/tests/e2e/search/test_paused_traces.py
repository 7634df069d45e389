"""A trace that goes on after a pause of more than the trace horizon is still one trace."""

import json
import time

import pytest

from cluster import wait_until
from harness import run_clew
from ledger import Ledger, request, span

SECOND, HOUR = 10**9, 3_600
PAUSED, PLAIN, ROOTLESS = (bytes([number]) * 16 for number in range(1, 4))
ROOT, CHILD = b"root-001", b"job-0001"
SETTINGS = ["metastore.shards=1", "compactor.poll_interval=1h"]


def send_root(server, second, trace=PAUSED, customer="c-7"):
    root = span(trace, ROOT, name="order", start=second * SECOND, customer__id=customer)
    assert Ledger(server).send(request([root]))


def send_job(server, second, trace=PAUSED):
    job = span(trace, CHILD, ROOT, name="job", start=second * SECOND, status=2)
    assert Ledger(server).send(request([job], "worker"))


def let_filters_expire(server):
    """With a horizon of a second, the ingester then no longer knows the traces of earlier flushes."""
    later = time.time() + 2
    wait_until(lambda: time.time() > later, "the trace horizon to pass")
    send_root(server, int(time.time()) - 600, PLAIN, "c-1")
    server.flush()


@pytest.fixture(scope="module", params=["marked, in the head", "unmarked, in the head", "unmarked, in a block"])
def paused(request, clew_of_module):
    """A root of three hours ago with a failed job of a minute ago, and the ranges that hold them."""
    is_marked = request.param.startswith("marked")
    server, now = clew_of_module(*SETTINGS, *([] if is_marked else ["trace_horizon=1s"])), int(time.time())
    send_root(server, now - 3 * HOUR)
    server.flush()
    if not is_marked:
        let_filters_expire(server)
    send_job(server, now - 60)
    if request.param.endswith("block"):
        server.flush()
    return server, {"job": {"start": now - 300, "end": now},
                    "root": {"start": now - 3 * HOUR - 300, "end": now - 3 * HOUR + 300},
                    "both": {"start": now - 4 * HOUR, "end": now}}


@pytest.mark.parametrize("held", ["job", "root", "both"])
def test_a_search_judges_the_whole_trace(paused, held):
    server, ranges = paused
    for query in ['{ status = error && any.customer.id = "c-7" }', '{ .customer.id = "c-7" } >> { status = error }',
                  '{ .customer.id = "c-7" } && { status = error }', "{} | count() = 2", "{ traceDuration > 2h }",
                  "{ status = error }", '{ .customer.id = "c-7" }']:
        response = server.search(query, **ranges[held])
        assert "status" not in response, response
        [trace] = response["traces"]
        assert (trace["traceID"].zfill(32), trace["rootTraceName"]) == (PAUSED.hex(), "order"), query
        assert sorted(trace["serviceStats"]) == ["shop", "worker"], query
    for query in ['{ .customer.id = "c-7" } !>> { status = error }', '{ .customer.id = "c-7" && traceDuration < 1s }']:
        assert server.found_ids(query, **ranges[held]) == [], query


def test_metrics_count_its_spans_in_the_range_by_the_whole_trace(paused):
    server, ranges = paused

    def count(query, held):
        response = server.get("/api/metrics/query", q=query + " | count_over_time()", **ranges[held])
        assert "X-Clew-Partial" not in response.headers, response
        return sum(series.get("value", 0) for series in response.json()["series"])

    assert [count('{ any.customer.id = "c-7" }', held) for held in ranges] == [1, 1, 2]
    assert [count('{ rootName = "order" && status = error }', held) for held in ranges] == [1, 0, 1]
    assert [count('{ status = error } << { name = "order" }', held) for held in ranges] == [0, 1, 1]
    assert [count('{ name = "order" } !>> { status = error }', held) for held in ranges] == [0, 0, 0]


def test_exports_tags_and_deletions_see_the_whole_trace(paused):
    server, ranges = paused
    query = '{ status = error && any.customer.id = "c-7" }'
    exported = server.get("/api/export", q=query, **ranges["job"], whole_traces="true")
    assert sorted(json.loads(line)["name"] for line in exported.text.splitlines()) == ["job", "order"]
    names = server.get("/api/v2/search/tag/name/values", q=query, **ranges["job"]).json()["tagValues"]
    assert [name["value"] for name in names] == ["job"]
    both = '{ .customer.id = "c-7" } && { status = error }'
    assert "would delete 1 trace" in run_clew("delete", "--url", server.url, "--query", both, "--dry-run").stdout


def test_paused_traces_are_ranked_by_their_roots_and_are_on_one_page_each(clew):
    server, now = clew(*SETTINGS, "trace_horizon=1s"), int(time.time())
    paused, plain = ([bytes([first + number]) * 16 for number in range(5)] for first in (10, 20))
    for number, trace in enumerate(paused):
        send_root(server, now - 3 * HOUR - number, trace)
    server.flush()
    let_filters_expire(server)
    for number, (late, whole) in enumerate(zip(paused, plain, strict=True)):
        send_job(server, now - 60 - number, late)
        send_root(server, now - 120 - number, whole)
        send_job(server, now - 120 - number, whole)
    send_job(server, now - 200, ROOTLESS)
    found, page = [], {}
    while page is not None:
        response = server.search("{ status = error }", start=now - 300, end=now, sort="start", limit=3, **page)
        found += [trace["traceID"].zfill(32) for trace in response["traces"]]
        page = {"cursor": response["nextCursor"]} if "nextCursor" in response else None
    assert found == [trace.hex() for trace in [*plain, ROOTLESS, *paused]]


def test_beyond_the_budget_a_search_says_so(clew):
    server, now = clew(*SETTINGS), int(time.time())
    send_root(server, now - 3 * HOUR)
    server.flush()
    for first in range(1, 17_000, 1_000):
        jobs = [span(number.to_bytes(16, "big"), CHILD, ROOT, start=(now - 600) * SECOND)
                for number in range(first, first + 1_000)]
        assert Ledger(server).send(request(jobs))
    window = {"start": now - HOUR, "end": now}
    response = server.search('{ any.customer.id = "c-7" }', **window)
    assert response["status"] == "PARTIAL" and "pause" in response["message"], response
    assert "status" not in server.search("{}", **window)


def test_ordinary_split_traces_do_not_use_up_the_budget(clew):
    server, now = clew(*SETTINGS), int(time.time())
    send_root(server, now - 3 * HOUR)
    server.flush()
    for ids in ((CHILD, ROOT), (ROOT,)):
        for first in range(1, 17_000, 1_000):
            parts = [span(number.to_bytes(16, "big"), *ids, start=(now - 600) * SECOND)
                     for number in range(first, first + 1_000)]
            assert Ledger(server).send(request(parts))
        server.flush()
    send_job(server, now - 60)
    response = server.search('{ any.customer.id = "c-7" && status = error }', start=now - HOUR, end=now)
    assert "status" not in response, response
    assert [trace["traceID"].zfill(32) for trace in response["traces"]] == [PAUSED.hex()]
