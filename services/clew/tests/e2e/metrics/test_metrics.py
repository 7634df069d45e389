"""TraceQL metrics as Grafana's panels and Traces Drilldown ask for them, half of the spans in blocks."""

import collections
import time

import pytest

from dataset import BASE, ERROR, SECOND, SPANS, requests
from harness import run_checked
from ledger import Ledger, request, span
from streaming import Client

START, END = BASE // SECOND - 3600, BASE // SECOND + 36_000
SERVICE = "resource.service.name"


@pytest.fixture(scope="module")
def filled(clew_of_module):
    server = clew_of_module()
    ledger = Ledger(server)
    assert ledger.send(requests(SPANS[::2]))
    server.flush()
    # The others, and some for the second time.
    assert ledger.send(requests(SPANS[1::2] + SPANS[:6]))
    return server


def value_of(label):
    return next(iter(label["value"].values()))


def by_label(series, key):
    return {value_of(label): each for each in series for label in each["labels"] if label["key"] == key}


def instant(server, query, **more):
    body = server.get_json("/api/metrics/query", q=query, start=START, end=END, **more)
    assert set(body) == {"series", "metrics"}
    assert all(set(each) == {"labels", "value"} for each in body["series"])
    return body["series"]


def ranged(server, query, **more):
    return server.get_json("/api/metrics/query_range", q=query, **({"start": START, "end": END} | more))["series"]


def test_every_span_counts_once(filled):
    assert [each["value"] for each in instant(filled, "{} | count_over_time()")] == [len(SPANS)]
    services = by_label(instant(filled, f"{{}} | count_over_time() by ({SERVICE})"), SERVICE)
    expected = collections.Counter(span.service or "nil" for span in SPANS)
    assert {name: each["value"] for name, each in services.items()} == expected
    rate = instant(filled, "{ status = error } | rate()")[0]["value"]
    errors = sum(span.status == ERROR for span in SPANS)
    assert rate == pytest.approx(errors / (END - START))


def test_samples_add_up_and_are_called_by_the_end_of_their_step(filled):
    [series] = ranged(filled, "{} | count_over_time()", step="5m")
    assert series["labels"] == [{"key": "__name__", "value": {"stringValue": "count_over_time"}}]
    assert sum(sample["value"] for sample in series["samples"]) == len(SPANS)
    stamps = [int(sample["timestampMs"]) for sample in series["samples"]]
    assert all(isinstance(sample["timestampMs"], str) for sample in series["samples"])
    assert {stamp % 300_000 for stamp in stamps} == {0} and stamps == sorted(stamps)
    assert stamps[0] <= START * 1000 and stamps[-1] >= END * 1000


def test_exemplars_open_traces_that_exist(filled):
    series = ranged(filled, f"{{}} | quantile_over_time(duration, .5, .99) by ({SERVICE})")
    exemplars = [exemplar for each in series for exemplar in each.get("exemplars", [])]
    assert exemplars
    for exemplar in exemplars:
        labels = {label["key"]: value_of(label) for label in exemplar["labels"]}
        assert filled.get(f"/api/v2/traces/{labels['trace:id']}").json()["trace"]["resourceSpans"]
    none = ranged(filled, "{} | rate() with(exemplars=false)")
    assert not any("exemplars" in each for each in none)


DRILLDOWN = [
    "{nestedSetParent<0 && true} | rate() with(sample=true)",
    "{kind=server && true && resource.service.name != nil} | rate() by(resource.service.name)",
    "{true && status=error && name != nil} | rate() by(name) with(sample=true)",
    "{nestedSetParent<0} | histogram_over_time(duration) with(sample=true)",
    "{nestedSetParent<0} | quantile_over_time(duration, 0.9) by(resource.service.name)",
    "{true} | quantile_over_time(duration, 0.9) by(rootServiceName)",
    f"{{nestedSetParent<0}} | compare({{status = error}}, 10, {START}000000000, {END}000000000)",
    "{kind=server} | compare({duration >= 1ms && duration <= 1000ms})",
]


@pytest.mark.parametrize("query", DRILLDOWN)
def test_what_drilldown_asks(filled, query):
    whole = ranged(filled, query, step=f"{END - START}s")
    assert whole and all(each["samples"] for each in whole)
    for each in whole:
        assert len(each["samples"]) == 1
    assert ranged(filled, query, step="15s")


def test_a_comparison_tells_selected_spans_from_the_others(filled):
    series = ranged(filled, "{} | compare({ status = error })", step=f"{END - START}s")
    totals = {}
    for each in series:
        kind, attribute = (each["labels"][0], each["labels"][1])
        if attribute["key"] == "status" and value_of(kind).endswith("_total"):
            totals[value_of(kind)] = each["samples"][0]["value"]
    errors = sum(span.status == ERROR for span in SPANS)
    assert totals == {"selection_total": errors, "baseline_total": len(SPANS) - errors}


@pytest.mark.parametrize("setting, limit, query", [
    ("querier.query.series_max", 8, "{} | rate() by (span:id)"),
    ("querier.query.samples_max", 3, "{} | histogram_over_time(duration) by (name, kind, status)"),
])
def test_limits_are_errors_that_name_them(clew, setting, limit, query):
    server = clew(f"{setting}={limit}")
    assert Ledger(server).send(requests(SPANS))
    answer = server.get("/api/metrics/query_range", q=query, start=START, end=END)
    assert answer.status == 400 and str(limit) in answer.text and setting in answer.text, answer


def test_streams_answer_the_same(filled):
    client = Client(f"{filled.host}:{filled.http_port}")
    query = f"{{}} | count_over_time() by ({SERVICE})"
    # Messages before the last one may come while the query is still running.
    streamed = client("MetricsQueryInstant", query=query, start=START * SECOND, end=END * SECOND)[-1]
    assert [each.value for each in streamed.series] == [each["value"] for each in instant(filled, query)]
    streamed = client("MetricsQueryRange", query=query, start=START * SECOND, end=END * SECOND,
                      step=300 * SECOND)[-1]
    assert sum(sample.value for each in streamed.series for sample in each.samples) == len(SPANS)
    assert any(each.exemplars for each in streamed.series)
    assert streamed.metrics.completedJobs == streamed.metrics.totalJobs > 0
    client.close()


def test_clew_explain_shows_what_a_query_read(filled):
    since = f"{int(time.time()) - START}s"
    query = f"{{ status = error }} | max_over_time(duration) by ({SERVICE})"
    shown = run_checked("explain", query, "--url", filled.url, "--since", since)
    plan, steps = shown.stdout.split("\nstep ", 1)
    assert "look up spans: span:status = error" in plan and "no span is decoded" in plan
    rows = {line[:22].strip(): line[22:].split() for line in steps.splitlines()}
    assert int(rows["count in blocks"][0]) > 0
    assert "count in heads" in rows
    assert f"{len({span.service for span in SPANS if span.status == ERROR})} series" in steps


def test_a_comparison_counts_names_that_are_too_long_to_show(server):
    ledger = Ledger(server)
    spans = [span(ledger.random.randbytes(16), ledger.random.randbytes(8), name=name, start=time.time_ns() - 10**10)
             for name in ("short", "n" * 300)]
    assert ledger.send(request(spans))
    for flushed in (False, True):
        if flushed:
            server.flush()
        answer = server.get("/api/metrics/query", q="{} | compare({ status = error })", since="1h")
        counts = {tuple(label["value"].get("stringValue") for label in series["labels"]): series["value"]
                  for series in answer.json()["series"] if series["labels"][-1]["key"] == "name"}
        assert counts.pop(("baseline", "short")) == 1
        assert [count for (kind, _), count in counts.items() if kind == "baseline_total"] == [2], counts
