"""Every query that Grafana's Traces Drilldown sends, on the traces of the demo shop, compared with what their
spans say. Half of them are in blocks, the others are not yet."""

import collections
import math
import pathlib
import subprocess
import sys
import time
import typing

import pytest

from harness import clean_env
from matrix import with_sample
from streaming import Client

SHOP = pathlib.Path(__file__).parents[5] / "loadtest/demo/shop.py"
SECOND = 1_000_000_000
KEEP = "status, resource.service.name, name, nestedSetParent, nestedSetLeft, nestedSetRight"


class Span(typing.NamedTuple):
    trace: str
    is_root: bool
    kind: str
    status: str
    name: str
    nanos: int
    attributes: dict
    resource: dict


class Shop(typing.NamedTuple):
    server: typing.Any
    spans: list
    start: int
    end: int

    def ranged(self, query, step):
        """Series as Drilldown looks at them: by labels, with their samples. A stream gives the same."""
        answer = self.server.get("/api/metrics/query_range", q=query, start=self.start, end=self.end,
                                 step=f"{step}s")
        assert answer.status == 200, (query, answer)
        series = {labels(each["labels"]): [sample["value"] for sample in each["samples"]]
                  for each in answer.json()["series"]}
        client = Client(f"{self.server.host}:{self.server.http_port}")
        last = {}
        for message in client("MetricsQueryRange", query=query, start=self.start * SECOND,
                              end=self.end * SECOND, step=step * SECOND):
            for each in message.series:
                last[tuple((pair.key, text(pair.value)) for pair in each.labels)] = [
                    sample.value for sample in each.samples]
        client.close()
        assert last == series, query
        return series

    def whole(self, query):
        """One value for each series, over the whole range."""
        series = self.ranged(query, self.end - self.start)
        assert all(len(values) == 1 for values in series.values()), query
        return {labels: values[0] for labels, values in series.items()}


def text(value):
    return str(getattr(value, value.ListFields()[0][0].name)) if value.ListFields() else ""


def labels(pairs):
    return tuple((pair["key"], str(next(iter(pair["value"].values())))) for pair in pairs)


def attributes(pairs):
    return {pair["key"]: next(iter(pair["value"].values())) for pair in pairs}


def spans_of(server, trace):
    batches = server.get(f"/api/v2/traces/{trace}").json()["trace"]["resourceSpans"]
    for batch in batches:
        for span in (span for scope in batch["scopeSpans"] for span in scope["spans"]):
            yield Span(
                trace, "parentSpanId" not in span, span["kind"].removeprefix("SPAN_KIND_").lower(),
                span.get("status", {}).get("code", "STATUS_CODE_UNSET").removeprefix("STATUS_CODE_").lower(),
                span["name"], int(span["endTimeUnixNano"]) - int(span["startTimeUnixNano"]),
                attributes(span.get("attributes", [])), attributes(batch["resource"]["attributes"]))


@pytest.fixture(scope="module")
def shop(clew_of_module):
    server = clew_of_module()
    start = int(time.time()) - 5
    for seed in (1, 2):
        sent = subprocess.run(
            [sys.executable, str(SHOP), "--seconds", "4", "--rate", "100", "--seed", str(seed),
             "--grpc", server.otlp_grpc, "--http", server.otlp_url],
            env=clean_env(), capture_output=True, text=True, timeout=120, check=False)
        assert sent.returncode == 0, sent.stderr
        if seed == 1:
            server.flush()
    found = server.search("{}", limit=5000, spss=1)["traces"]
    assert len(found) > 50
    spans = [span for trace in found for span in spans_of(server, trace["traceID"])]
    assert any(span.status == "error" for span in spans)
    return Shop(server, spans, start, int(time.time()) + 5)


# What a visitor chooses at the top, as Drilldown writes it.
SIGNALS = {
    "nestedSetParent<0": lambda span: span.is_root,
    "true": lambda span: True,
    "kind=server": lambda span: span.kind == "server",
    "kind=consumer": lambda span: span.kind == "consumer",
    'span.db.system.name!=""': lambda span: span.attributes.get("db.system.name", "") != "",
}


def keys_of(shop):
    """What it groups by."""
    roots = {span.trace: span for span in shop.spans if span.is_root}
    return {
        "resource.service.name": lambda span: span.resource["service.name"],
        "resource.service.version": lambda span: span.resource["service.version"],
        "name": lambda span: span.name,
        "status": lambda span: span.status,
        "kind": lambda span: span.kind,
        "rootName": lambda span: roots[span.trace].name,
        "rootServiceName": lambda span: roots[span.trace].resource["service.name"],
        "span.http.route": lambda span: span.attributes.get("http.route"),
        "span.http.response.status_code": lambda span: span.attributes.get("http.response.status_code"),
        "span.user.id": lambda span: span.attributes.get("user.id"),
    }


@pytest.mark.parametrize("signal", with_sample(SIGNALS, "nestedSetParent<0"))
def test_rates_and_errors_by_every_attribute(shop, signal):
    seconds = shop.end - shop.start
    for errors in ("", " && status=error"):
        chosen = [span for span in shop.spans
                  if SIGNALS[signal](span) and (not errors or span.status == "error")]
        total = shop.whole(f"{{{signal} && true{errors}}} | rate() with(sample=true)")
        assert total == {(("__name__", "rate"),): pytest.approx(len(chosen) / seconds)}
        for key, value in keys_of(shop).items():
            query = f"{{{signal} && true{errors} && {key} != nil}} | rate() by({key}) with(sample=true)"
            expected = collections.Counter(
                str(value(span)) for span in chosen if value(span) is not None)
            rates = {each: pytest.approx(count / seconds) for each, count in expected.items()}
            found = {names[0][1]: rate for names, rate in shop.whole(query).items()}
            assert found == rates, query
            counts = {names[0][1]: sum(values) for names, values in shop.ranged(query, 1).items()}
            assert counts == pytest.approx(expected), query


@pytest.mark.parametrize("signal", SIGNALS)
def test_durations(shop, signal):
    chosen = [span for span in shop.spans if SIGNALS[signal](span)]
    for key, value in keys_of(shop).items():
        query = f"{{{signal} && true && {key} != nil}} | quantile_over_time(duration, 0.9) by({key})"
        groups = collections.defaultdict(list)
        for span in chosen:
            groups[str(value(span))].append(span.nanos)
        groups.pop("None", None)
        expected = {each: sorted(nanos)[math.ceil(0.9 * len(nanos)) - 1] / SECOND
                    for each, nanos in groups.items()}
        found = {names[0][1]: seconds for names, seconds in shop.whole(query).items()}
        assert found == pytest.approx(expected, rel=0.01), query
    histogram = shop.whole(f"{{{signal} && true}} | histogram_over_time(duration) with(sample=true)")
    expected = collections.Counter(2 ** math.ceil(math.log2(span.nanos)) / SECOND for span in chosen)
    assert {float(names[0][1]): count for names, count in histogram.items()} == expected


@pytest.mark.parametrize("selection, selects", [
    ("{}", lambda span: True),
    ("{status = error}", lambda span: span.status == "error"),
    ("{duration >= 10ms && duration <= 2s}, 10, START, END",
     lambda span: 10_000_000 <= span.nanos <= 2 * SECOND),
])
def test_the_comparison_tab(shop, selection, selects):
    selection = selection.replace("START", str(shop.start * SECOND)).replace("END", str(shop.end * SECOND))
    series = shop.whole(f"{{nestedSetParent<0 && true}} | compare({selection})")
    sides = {"selection": [], "baseline": []}
    for span in filter(SIGNALS["nestedSetParent<0"], shop.spans):
        sides["selection" if selects(span) else "baseline"].append(span)
    for side, spans in sides.items():
        routes = collections.Counter(span.attributes["http.route"] for span in spans)
        for route, count in routes.items():
            assert series[("__meta_type", side), ("span.http.route", route)] == count
        if spans:
            total = series[("__meta_type", f"{side}_total"), ("span.http.route", "nil")]
            assert total == len(spans)


def test_the_exceptions_tab(shop):
    query = ("{nestedSetParent<0 && true && status = error} | select(resource.service.name, "
             "event.exception.message,event.exception.stacktrace,event.exception.type) with(most_recent=true)")
    found = shop.server.search(query, limit=400, spss=10)["traces"]
    failed = {span.trace for span in shop.spans if span.is_root and span.status == "error"}
    assert {trace["traceID"].zfill(32) for trace in found} == {trace.zfill(32) for trace in failed}
    for span in (span for trace in found for span in trace["spanSet"]["spans"]):
        said = attributes(span["attributes"])
        assert said["exception.message"] == "card refused" and said["exception.type"] == "RuntimeError"
        assert "Traceback" in said["exception.stacktrace"] and said["service.name"] == "frontend"


@pytest.mark.parametrize("query, matches", [
    (f"{{nestedSetParent<0 && true }} &>> {{ kind = server }} | select({KEEP})",
     lambda span: span.is_root or span.kind == "server"),
    (f"({{nestedSetParent<0 && true && status = error}} &>> {{ status = error }}) || "
     f"({{nestedSetParent<0 && true && status = error}}) | select({KEEP})",
     lambda span: span.status == "error"),
])
def test_the_structure_tabs(shop, query, matches):
    found = shop.server.search(query, limit=200, spss=20)["traces"]
    assert found
    of_trace = collections.defaultdict(list)
    for span in shop.spans:
        of_trace[span.trace].append(span)
    for trace in found:
        spans = [attributes(span["attributes"]) for span in trace["spanSet"]["spans"]]
        expected = sorted(span.name for span in of_trace[trace["traceID"]] if matches(span))
        assert sorted(span["name"] for span in trace["spanSet"]["spans"]) == expected
        roots = [span for span in spans if int(span["nestedSetParent"]) == -1]
        assert [int(root["nestedSetLeft"]) for root in roots] == [1]
        assert all(int(span["nestedSetLeft"]) < int(span["nestedSetRight"]) for span in spans)
