"""The same hour of traffic in a real Prometheus and in Clew: what Grafana's service map, its table and its
links ask for has the same answer."""

import bisect
import collections
import json
import math
import random
import time
import urllib.parse

import pytest

from harness import http
from otlp_json import post
from prometheus_server import PROMETHEUS, PROMTOOL, backfilled_prometheus

pytestmark = pytest.mark.skipif(
    PROMETHEUS is None or PROMTOOL is None,
    reason="prometheus is not installed (Debian: apt-get install prometheus)")

MINUTES = 60
# A whole minute a little ago.
END = int(time.time()) // 60 * 60 - 120
START = END - MINUTES * 60

SERVER, CLIENT, PRODUCER, CONSUMER = 2, 3, 4, 5
KINDS = {SERVER: "SERVER", CLIENT: "CLIENT", PRODUCER: "PRODUCER", CONSUMER: "CONSUMER"}
LATENCY = [0.002 * 2 ** at for at in range(22)] + [math.inf]
CALL = [0.1 * 2 ** at for at in range(16)] + [math.inf]

Span = collections.namedtuple("Span", "trace id parent service name kind start seconds failed attributes")


def traffic():
    """The spans of a small shop, more in some minutes than in others."""
    dice = random.Random(7)
    numbers = iter(range(1, 1 << 30))
    for minute in range(MINUTES):
        for _ in range(30 + round(12 * math.sin(minute / 5))):
            start = START + minute * 60 + dice.uniform(1, 50)
            yield request(dice, numbers, start)


def request(dice, numbers, start):
    """One trace: a page that asks the shop, which asks its database and sometimes sends a message."""
    trace, spans = next(numbers), []

    def span(parent, service, name, kind, after, seconds, failed=False, **attributes):
        spans.append(Span(trace, next(numbers), parent, service, name, kind, start + after, seconds, failed,
                          attributes))
        return spans[-1].id

    took = dice.lognormvariate(-1.5, 0.8)
    failed = dice.random() < 0.05
    name = dice.choice(["GET /", "GET /cart", "POST /order"])
    page = span(None, "web", name, SERVER, 0, took * 1.2, failed)
    call = span(page, "web", "shop", CLIENT, 0.001, took * 1.1)
    shop = span(call, "shop", "Shop/Answer", SERVER, 0.002, took, failed)
    span(shop, "shop", "SELECT", CLIENT, 0.003, took * dice.uniform(0.1, 0.6), **{
        "db.system": "postgresql", "db.namespace": "orders"})
    if name == "POST /order":
        sent = span(shop, "shop", "mails send", PRODUCER, 0.004, 0.01)
        span(sent, "mailer", "mails process", CONSUMER, 0.3, dice.lognormvariate(-3, 1))
    return spans


def otlp(traces):
    """Spans as an export."""
    def written(span):
        attributes = [{"key": key, "value": {"stringValue": text}} for key, text in span.attributes.items()]
        return {"traceId": f"{span.trace:032x}", "spanId": f"{span.id:016x}",
                "parentSpanId": f"{span.parent:016x}" if span.parent else "", "name": span.name,
                "kind": span.kind, "startTimeUnixNano": str(round(span.start * 1e9)),
                "endTimeUnixNano": str(round((span.start + span.seconds) * 1e9)),
                "attributes": attributes, "status": {"code": 2 if span.failed else 0}}

    services = collections.defaultdict(list)
    for span in (span for trace in traces for span in trace):
        services[span.service].append(written(span))
    return {"resourceSpans": [{
        "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": service}}]},
        "scopeSpans": [{"spans": spans}]} for service, spans in services.items()]}


class Counters:
    """What Tempo's metrics generator would count, as OpenMetrics."""

    def __init__(self):
        self.rises = collections.defaultdict(list)

    def rise(self, name, labels, when, by):
        text = ",".join(f"{key}={json.dumps(value)}" for key, value in labels.items() if value)
        self.rises[f"{name}{{{text}}}"].append((when, by))

    def observe(self, name, labels, when, seconds, bounds):
        for bound in bounds:
            shown = "+Inf" if math.isinf(bound) else f"{bound:.10g}"
            self.rise(f"{name}_bucket", {**labels, "le": shown}, when, int(seconds <= bound))
        self.rise(f"{name}_count", labels, when, 1)
        self.rise(f"{name}_sum", labels, when, seconds)

    def count(self, trace):
        spans = {span.id: span for span in trace}
        for span in trace:
            labels = {"service": span.service, "span_name": span.name, "span_kind": f"SPAN_KIND_{KINDS[span.kind]}",
                      "status_code": "STATUS_CODE_ERROR" if span.failed else "STATUS_CODE_UNSET"}
            self.rise("traces_spanmetrics_calls_total", labels, span.start, 1)
            self.observe("traces_spanmetrics_latency", labels, span.start, span.seconds, LATENCY)
            above = spans.get(span.parent)
            if "db.namespace" in span.attributes:
                self.call(span, span, span.attributes["db.namespace"], "database")
            elif above and above.kind in (CLIENT, PRODUCER):
                self.call(above, span, span.service, "messaging_system" if above.kind == PRODUCER else "")
            elif not span.parent and span.kind == SERVER:
                self.call(span._replace(service="user"), span, span.service, "virtual_node")

    def call(self, client, server, name, connection):
        labels = {"client": client.service, "server": name, "connection_type": connection}
        graph = "traces_service_graph_request"
        self.rise(f"{graph}_total", labels, client.start, 1)
        self.rise(f"{graph}_failed_total", labels, client.start, int(client.failed or server.failed))
        self.observe(f"{graph}_server_seconds", labels, client.start, server.seconds, CALL)
        self.observe(f"{graph}_client_seconds", labels, client.start, client.seconds, CALL)

    def write(self, path):
        """A sample every five seconds, from before the first span on."""
        with path.open("w") as out:
            for series, rises in sorted(self.rises.items()):
                rises.sort()
                times, sums = [when for when, _ in rises], [0]
                for _, by in rises:
                    sums.append(sums[-1] + by)
                for when in range(START - 5, END + 1, 5):
                    out.write(f"{series} {sums[bisect.bisect_right(times, when)]} {when}\n")
            out.write("# EOF\n")


@pytest.fixture(scope="module")
def both(start, tmp_path_factory):
    """Clew and a Prometheus with the same traffic, as addresses of their APIs."""
    folder = tmp_path_factory.mktemp("prometheus")
    traces = list(traffic())
    counters = Counters()
    for trace in traces:
        counters.count(trace)
    counters.write(folder / "metrics")
    clew = start()
    for first in range(0, len(traces), 200):
        post(clew, clew.otlp_http, otlp(traces[first:first + 200]))
    with backfilled_prometheus(folder) as prometheus:
        yield clew, prometheus


def ask(url, path, **form):
    """A call as Grafana makes it."""
    answer = http("POST", f"{url}/api/v1/{path}", urllib.parse.urlencode(form).encode(),
                  {"content-type": "application/x-www-form-urlencoded"})
    assert answer.status == 200, answer
    made = answer.json()
    assert made["status"] == "success" and "warnings" not in made, made
    return made["data"]


def values(data):
    """Values by their series and time."""
    return {(frozenset(series["metric"].items()), when): float(value) for series in data["result"]
            for when, value in series.get("values", [series.get("value")])}


def assert_same(clew, prometheus, path, query, **times):
    expected = values(ask(prometheus, path, query=query, **times))
    found = values(ask(f"{clew.url}/prometheus", path, query=query, **times))
    assert expected and expected.keys() == found.keys(), (query, expected, found)
    for key, value in expected.items():
        assert math.isclose(found[key], value, rel_tol=0.01, abs_tol=1e-9), (query, key, value, found[key])


GRAPH = "traces_service_graph_request"
GROUPS = ["client, server", "client, server, client_service_namespace, server_service_namespace"]
EDGES = [f"sum by ({group}) (rate({GRAPH}_{metric}{{}}[1h]))" for group in GROUPS
         for metric in ("total", "failed_total", "server_seconds_sum", "server_seconds_count")]
SPANS = 'span_kind="SPAN_KIND_SERVER"'
INSTANT = [
    *EDGES,
    f"group by (client, connection_type, server) ({GRAPH}_total{{}})",
    f'sum by (client, server)(rate({GRAPH}_total{{client="web",server="shop"}}[5m]))',
    f'sum by (client, server)(rate({GRAPH}_failed_total{{client="web",server="shop"}}[1h]))',
    f"histogram_quantile(0.9, sum(rate({GRAPH}_server_seconds_bucket{{client=\"web\",server=\"shop\"}}[1h])) "
    "by (le, client, server))",
    f"topk(5, sum(rate(traces_spanmetrics_calls_total{{{SPANS}}}[1h])) by (span_name))",
    f'topk(5, sum(rate(traces_spanmetrics_calls_total{{status_code="STATUS_CODE_ERROR",{SPANS},'
    'span_name=~"GET /|GET /cart"}[1h])) by (span_name))',
    f'histogram_quantile(.9, sum(rate(traces_spanmetrics_latency_bucket{{{SPANS},span_name=~"GET /cart"}}[1h])) '
    "by (le))",
    'sum(rate(traces_spanmetrics_calls_total{service="shop"}[5m]))',
    "1+1 > bool 1",
]
OVER_TIME = [
    "sum by (service) (rate(traces_spanmetrics_calls_total[5m]))",
    "sum by (service) (increase(traces_spanmetrics_latency_sum[10m])) "
    "/ sum by (service) (increase(traces_spanmetrics_latency_count[10m]))",
    "histogram_quantile(0.5, sum by (le, service) (rate(traces_spanmetrics_latency_bucket[10m])))",
]


@pytest.mark.parametrize("flushed", [False, True], ids=["fresh", "flushed"])
def test_grafana_has_the_same_answers_from_both(both, flushed):
    clew, prometheus = both
    if flushed:
        assert http("POST", f"{clew.url}/flush").status == 204
    for query in INSTANT:
        if query.startswith("1+1"):
            assert ask(f"{clew.url}/prometheus", "query", query=query, time=END) \
                == ask(prometheus, "query", query=query, time=END)
        else:
            assert_same(clew, prometheus, "query", query, time=END)
    for query in OVER_TIME:
        assert_same(clew, prometheus, "query_range", query, start=END - 2400, end=END, step=300)


def test_grafana_finds_names_and_values(both):
    clew, prometheus = both
    for path, form in [("labels", {"match[]": f"{GRAPH}_total"}), ("label/service/values", {}),
                       ("label/span_name/values", {"match[]": '{service="web"}'}),
                       ("series", {"match[]": f'{GRAPH}_total{{client="web"}}'})]:
        if path == "series" or path == "labels":
            found = ask(f"{clew.url}/prometheus", path, start=START, end=END, **form)
            assert found == ask(prometheus, path, start=START, end=END, **form), path
        else:
            query = urllib.parse.urlencode({"start": START, "end": END, **form})
            found, expected = (http("GET", f"{url}/api/v1/{path}?{query}").json()["data"]
                               for url in (f"{clew.url}/prometheus", prometheus))
            assert found == expected, path


def test_exemplars_open_traces(both):
    clew, _ = both
    api = f"{clew.url}/prometheus"
    assert ask(api, "query_exemplars", query="test", start=START, end=END) == []
    for metric in ("traces_spanmetrics_latency_bucket{service=\"shop\"}", f"{GRAPH}_server_seconds_bucket"):
        query = f"histogram_quantile(0.9, sum by (le) (rate({metric}[5m])))"
        series = ask(api, "query_exemplars", query=query, start=START, end=END)
        assert series, metric
        exemplar = series[0]["exemplars"][0]
        assert clew.get(f"/api/traces/{exemplar['labels']['trace_id']}").status == 200
        assert float(exemplar["value"]) > 0 and START <= exemplar["timestamp"] <= END
