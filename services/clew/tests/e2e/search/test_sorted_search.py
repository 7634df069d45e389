"""Sorted searches and their pages, compared with a plain sort of what was sent."""

import itertools
import json

import pytest

from cluster import Cluster, ClusterLedger, wait_until, when_complete
from compaction import FAST, blocks
from ledger import SECOND, Ledger, request, span
from matrix import with_sample
from sorted_traces import ids, make_traces, plain_sort, read_page, store

ORDERS = list(itertools.product(["start", "duration", "spans"], ["asc", "desc"]))

# An index decides some of these, and others need the spans.
QUERIES = {
    "{}": lambda trace: True,
    "{ span.n = 0 }": lambda trace: 0 in trace.numbers,
    "{ span.n + 1 = 2 }": lambda trace: 1 in trace.numbers,
    "{ span.n < 3 } | count() > 1": lambda trace: sum(number < 3 for number in trace.numbers) > 1,
}


def read_pages(servers, query, limit, between=lambda: None, **parameters):
    """The IDs on all pages, each of which comes from the next server."""
    found = []
    for server in itertools.islice(itertools.cycle(servers), 1_000):
        page = when_complete(lambda server=server: read_page(server, query, limit=limit, **parameters))
        assert page["traces"] or not found, "a cursor led to an empty page"
        found += ids(page)
        if "nextCursor" not in page:
            return found
        assert len(page["traces"]) == limit
        parameters["cursor"] = page["nextCursor"]
        between()
    raise AssertionError("the pages do not end")


@pytest.fixture(scope="module")
def stored(clew_of_module):
    server, traces = clew_of_module(), make_traces(400)
    store(traces, Ledger(server).send, server.flush)
    return server, traces


@pytest.mark.parametrize(("field", "order"), with_sample(ORDERS, ("start", "asc"), ("duration", "desc")))
@pytest.mark.parametrize("query", QUERIES)
def test_pages_add_up_to_a_plain_sort(stored, query, field, order):
    server, traces = stored
    expected = plain_sort(filter(QUERIES[query], traces), field, order)
    assert len(expected) > 100
    assert read_pages([server], query, 37, sort=field, order=order) == expected


@pytest.mark.parametrize(("field", "order"), ORDERS)
def test_a_range_and_durations_apply_to_whole_traces(stored, field, order):
    server, traces = stored
    start = min(trace.start for trace in traces) // SECOND + 53
    inside = [trace for trace in traces
              if trace.start < (start + 61) * SECOND and trace.end >= start * SECOND
              and 3 * SECOND <= trace.value("duration") <= 9 * SECOND]
    found = read_pages([server], "{}", 10, sort=field, order=order, start=start, end=start + 60,
                       minDuration="3s", maxDuration="9s")
    assert len(inside) > 30 and found == plain_sort(inside, field, order)


def test_a_search_without_an_order_has_the_newest_traces_and_no_cursor(stored):
    server, traces = stored
    page = read_page(server, "{}")
    assert ids(page) == plain_sort(traces, "start", "desc")[:20] and "nextCursor" not in page
    assert ids(read_page(server, "{}", sort="Duration")) == plain_sort(traces, "duration", "desc")[:20]
    assert ids(read_page(server, "{}", order="ASC")) == plain_sort(traces, "start", "asc")[:20]
    assert "nextCursor" not in read_page(server, "{}", sort="start", limit=len(traces))


def test_a_cursor_carries_its_order_and_allows_another_limit(stored):
    server, traces = stored
    cursor = read_page(server, "{}", sort="spans", order="asc", limit=5)["nextCursor"]
    assert ids(read_page(server, "{}", cursor=cursor, limit=9)) == plain_sort(traces, "spans", "asc")[5:14]


def test_events_end_with_the_cursor(stored):
    server, _ = stored
    answer = server.get("/api/search", headers={"Accept": "text/event-stream"}, q="{}", sort="duration")
    last = json.loads(answer.text.strip().splitlines()[-1].removeprefix("data: "))
    page = read_page(server, "{}", sort="duration")
    assert (ids(last), last["nextCursor"]) == (ids(page), page["nextCursor"])


@pytest.mark.parametrize("field", ["duration", "spans"])
def test_few_traces_are_evaluated(clew, field):
    server, traces = clew(), make_traces(3_000)
    ledger = Ledger(server)
    # Every third trace is split.
    assert ledger.send(request([each for at, t in enumerate(traces) for each in t.spans[0 if at % 3 else 1:]]))
    server.flush()
    assert ledger.send(request([trace.spans[0] for trace in traces[::3]]))
    page = read_page(server, "{ span.n + 1 > 0 }", sort=field, limit=5)
    assert ids(page) == plain_sort(traces, field, "desc")[:5]
    assert page["metrics"]["inspectedTraces"] < 150


def test_wrong_orders_and_cursors_are_refused_with_the_cause(stored):
    server, _ = stored
    first = {"q": "{}", "sort": "duration", "since": "1h"}
    cursor = server.get("/api/search", **first).json()["nextCursor"]
    changed = [cursor[:at] + ("A" if cursor[at] != "A" else "B") + cursor[at + 1:] for at in range(len(cursor))]
    cases = [({"cursor": wrong}, "it is damaged") for wrong in [*changed, cursor[:-4], cursor + "AAAA", "ü"]]
    cases += [({"sort": "spans"}, "another order (sort=duration, order=desc)"), ({"order": "asc"}, "another order"),
              ({"q": "{ span.n = 1 }"}, "another query"), ({"since": "2h"}, "time range"),
              ({"minDuration": "1s"}, "another query"),
              ({"sort": "size"}, "use start, duration or spans"), ({"order": "up"}, "use asc or desc")]
    for change, cause in cases:
        answer = server.get("/api/search", **{**first, "cursor": cursor, **change})
        assert answer.status == 400 and cause in answer.text, (change, answer)


def test_legacy_tags_may_have_the_names_of_the_parameters(clew):
    server = clew()
    spans = [span(bytes([at]) * 16, b"1" * 8, duration=at * SECOND, order=f"o-{at % 2}") for at in (17, 18, 19)]
    assert Ledger(server).send(request(spans))
    assert ids(server.get("/api/search", order="o-1", sort="duration").json()) == ["13" * 16, "11" * 16]
    page = server.get("/api/search", tags="order=o-1", sort="duration", order="asc").json()
    assert ids(page) == ["11" * 16, "13" * 16]


@pytest.mark.parametrize(("field", "order"), [("duration", "desc"), ("spans", "asc"), ("start", "desc")])
def test_pages_continue_across_flushes_and_merges(clew, field, order):
    server, traces = clew(*FAST), make_traces(150)
    ledger = Ledger(server)
    store(traces, ledger.send, server.flush)

    def move_spans():
        """Retries change where spans are, but not the traces."""
        assert ledger.send(request([ledger.random.choice(trace.spans) for trace in traces[::4]]))
        server.flush()
        wait_until(lambda: any(block["level"] > 0 for block in blocks(server)), "a merge")

    found = read_pages([server], "{}", 40, between=move_spans, sort=field, order=order)
    assert found == plain_sort(traces, field, order)


def test_a_relative_range_stays_where_the_first_page_had_it(clew):
    server, traces = clew(), make_traces(30)
    ledger = Ledger(server)
    store(traces, ledger.send, server.flush)

    def send_newer_trace():
        assert ledger.send(request([span(ledger.random.randbytes(16), b"1" * 8)]))

    found = read_pages([server], "{}", 7, between=send_newer_trace, order="asc", since="1h")
    assert found == plain_sort(traces, "start", "asc")


def test_any_querier_of_a_cluster_continues_a_search(clew):
    cluster, traces = Cluster(clew, settings=["metastore.shards=6"]), make_traces(200)
    cluster.wait_healthy()
    ledger = ClusterLedger(cluster)
    store(traces, lambda message: ledger.deliver(message) or True, cluster.flush)
    for (field, order), query in zip(ORDERS, itertools.cycle(QUERIES)):
        expected = plain_sort(filter(QUERIES[query], traces), field, order)
        assert read_pages(cluster.nodes, query, 25, sort=field, order=order) == expected
