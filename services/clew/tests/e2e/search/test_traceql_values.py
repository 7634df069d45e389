"""The values that groups, aggregates and tag requests see: of the matching event or link, of numbers of both
types, and of parents. Also parameters that all routes read alike."""

import datetime
import json
import time

import pytest

import ledger as books
from harness import http
from ledger import Ledger

NOW = int(time.time())
TRACE = bytes([3] * 16)


def span(number, parent, name, events=(), links=(), **attributes):
    made = books.span(TRACE, bytes([number] * 8), bytes([parent] * 8) if parent else b"", name,
                      start=(NOW - 60) * 10**9 + number, **attributes)
    for event_name, pairs in events:
        made.events.add(name=event_name, attributes=[books.attribute(*pair) for pair in pairs.items()])
    for pairs in links:
        made.links.add(trace_id=b"\7" * 16, span_id=b"\7" * 8,
                       attributes=[books.attribute(*pair) for pair in pairs.items()])
    return made


@pytest.fixture(scope="module", params=["head", "block"])
def filled(request, clew_of_module):
    server = clew_of_module()
    events = [("log", {"size": 1}), ("exception", {"exception.type": "Timeout", "size": 10}),
              ("exception", {"exception.type": "Refused", "size": 100})]
    assert Ledger(server).send(books.request([
        span(1, 0, "root", cost=0, tier="edge", events=events),
        span(2, 1, "middle", cost=0.75, tier="app", links=[{"why": "retry"}, {"why": "batch", "queue": "orders"}]),
        span(3, 2, "leaf", cost=0.75, tier="db"),
        span(4, 1, "other", cost=2),
    ]))
    if request.param == "block":
        server.flush()
    return server


def scalar(value):
    ((kind, found),) = value.items()
    return int(found) if kind == "intValue" else found


@pytest.mark.parametrize("query, want", [
    ("{ event.exception.type != nil } | count_over_time() by (event.exception.type)", {("Timeout",): 1}),
    ("{ event.size = 100 } | count_over_time() by (event:name, event.exception.type)", {("exception", "Refused"): 1}),
    ("{ name = `root` } | count_over_time() by (event.exception.type)", {("Timeout",): 1}),
    ("{ event.size = 100 } >> {} | count_over_time() by (event.exception.type)", {("nil",): 3}),
    ("{ link.queue = `orders` } | count_over_time() by (link.why)", {("batch",): 1}),
    ("{ event:name = `exception` } | sum_over_time(event.size) by (name)", {("root",): 10}),
    ("{} | sum_over_time(span.cost) by (resource.service.name)", {("shop",): 3.5}),
])
def test_metrics_use_the_matching_event_or_link(filled, query, want):
    series = filled.get_json("/api/metrics/query", q=query, start=NOW - 600, end=NOW)["series"]
    assert {tuple(scalar(label["value"]) for label in one["labels"]): one["value"] for one in series} == want


@pytest.mark.parametrize("query, want", [
    ("{ event.size > 50 } | by(event.exception.type)", "Refused"),
    ("{ link.queue != nil } | by(link.why)", "batch"),
    ("{ event:name = `exception` } | max(event.size) > 0", 10),
    ("{} | sum(span.cost) > 0", 3.5),
    ("{ name != `root` } | sum(span.cost) > 0", 3.5),
    ("{} | avg(span.cost) > 0", 0.875),
    ("{} | max(span.cost) > 0", 2),
])
def test_groups_and_aggregates(filled, query, want):
    (trace,) = filled.search(query)["traces"]
    assert [scalar(pair["value"]) for spanset in trace["spanSets"] for pair in spanset["attributes"]] == [want]


@pytest.mark.parametrize("tag, query, want", [
    ("parent.span.tier", "{ name = `leaf` }", ["app"]),
    ("parent.tier", "{ span.cost > 0 && parent.tier = }", ["app", "edge"]),
    ("parent.tier", "{ name = `root` }", []),
    ("parent.resource.service.name", "{ name = `root` } > {}", ["shop"]),
    ("parent.span.tier", "", ["app", "db", "edge"]),
])
def test_tag_values_of_parents(filled, tag, query, want):
    answer = filled.get(f"/api/v2/search/tag/{tag}/values", q=query)
    assert answer.status == 200, answer
    assert sorted(value["value"] for value in answer.json()["tagValues"]) == want


def test_span_pruning_is_ignored(filled):
    path = f"/api/v2/traces/{TRACE.hex()}"
    assert filled.get(path, span_pruning="true").json()["trace"] == filled.get(path).json()["trace"]


@pytest.mark.parametrize("side", ["base", "compare"])
def test_a_diff_refuses_a_reversed_range_even_if_the_other_trace_is_unknown(filled, side):
    body = {"base": {"traceId": "ab"}, "compare": {"traceId": "cd"}}
    body[side] |= {"start": NOW, "end": NOW - 10}
    answer = http("POST", filled.url + "/api/v2/traces/diff", json.dumps(body).encode())
    assert answer.status == 400 and answer.text.startswith(f"{side}: "), answer


def test_all_routes_read_times_and_durations_alike(filled):
    zone = datetime.timezone(datetime.timedelta(hours=2))
    for spell in [str, lambda at: at * 1000, lambda at: datetime.datetime.fromtimestamp(at, zone).isoformat()]:
        for ago, found in [(0, True), (3600, False)]:
            window = {"start": spell(NOW - ago - 600), "end": spell(NOW - ago)}
            assert bool(filled.search("{}", **window)["traces"]) == found
            values = filled.get("/api/search/tag/tier/values", q="{ .cost > 0 }", **window).json()["tagValues"]
            assert bool(values) == found
            counts = filled.get("/api/metrics/query", q="{} | count_over_time()", **window).json()["series"]
            assert sum(one["value"] for one in counts) == (4 if found else 0)
    for since in ["1d12h", "3 days", "1500m30s", "25.5h"]:
        assert filled.search("{}", since=since)["traces"]
        assert filled.get("/api/metrics/query_range", q="{} | rate()", since=since, step="1 hour").json()["series"]
