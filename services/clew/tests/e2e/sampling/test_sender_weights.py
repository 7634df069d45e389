"""Every interface undoes the sampling of senders, and so all count the same requests."""

import json
import random
import time
import urllib.parse
from functools import partial

import pytest

import jaeger_server
import ledger as books
import zipkin_server
from harness import http
from ledger import Ledger

SUCCESSES, FAILURES = 25, 4
FAST, SLOW = 10**7, 3 * 10**9
REQUESTS = '{ resource.service.name = "cart" && kind = server'


def send(server, start, state="", on_span=None, on_resource=None):
    """`web` calls `cart`. Only the successes were sampled, and only the failures are slow."""
    dice, ledger = random.Random(1), Ledger(server)
    for is_failed, count in [(False, SUCCESSES), (True, FAILURES)]:
        own, shared = ({}, {}) if is_failed else (on_span or {}, on_resource or {})
        web, cart = [], []
        for number in range(count):
            trace = dice.randbytes(16)
            alike = {"start": (start + 61 + number) * 10**9, "duration": SLOW if is_failed else FAST,
                     "status": 2 * is_failed, "tier": "gold", **own}
            web += [books.span(trace, b"\1" * 8, **alike), books.span(trace, b"\2" * 8, b"\1" * 8, kind=3, **alike)]
            cart.append(books.span(trace, b"\3" * 8, b"\2" * 8, **alike))
        for span in web + cart:
            span.trace_state = "" if is_failed else state
        assert ledger.send(books.request(web, "web", **shared)) and ledger.send(books.request(cart, "cart", **shared))


def read_all(server, start, end):
    """The requests to `cart` and its failures, by interface. `None` where it does not tell."""
    jaeger_url, zipkin_url = (f"http://127.0.0.1:{port}" for port in (server.jaeger_ports["query"], server.zipkin_port))

    def get(path, url=server.url, **parameters):
        response = http("GET", f"{url}{path}?{urllib.parse.urlencode(parameters)}", headers=server.headers)
        assert response.status == 200, (path, response)
        return response.json()

    def traceql(condition):
        series = get("/api/metrics/query", q=REQUESTS + condition + " } | count_over_time()", start=start, end=end)
        return series["series"][0]["value"]

    def promql(selector):
        found = get("/prometheus/api/v1/query", query=f"sum(increase({selector}[{end - start}s]))", time=end)
        return float(found["data"]["result"][0]["value"][1])

    def monitor(metric):
        length = (end - start) * 1000
        found = get(f"/api/metrics/{metric}", jaeger_url, service="cart", endTs=end * 1000, lookback=1000, step=2000,
                    ratePer=length, quantile=0.9)
        return found["metrics"][0]["metricPoints"][-1]["gaugeValue"]["doubleValue"]

    period, back = {"start": start, "end": end}, {"endTs": end * 1000, "lookback": (end - start) * 1000}
    health = next(each for each in get("/api/service-health", **period)["services"] if each["name"] == "cart")
    edge = next(each for each in get("/api/service-graph", **period)["edges"] if "cart" in json.dumps(each))
    [jaeger] = get("/api/dependencies", jaeger_url, **back)["data"]
    [zipkin] = get("/api/v2/dependencies", zipkin_url, **back)
    calls = monitor("calls") * (end - start)
    counts = {
        "TraceQL": (traceql(""), traceql(" && status = error")),
        "TraceQL from spans": (traceql(' && span.tier = "gold"'), None),
        "span metrics": (promql('traces_spanmetrics_calls_total{service="cart"}'),
                         promql('traces_spanmetrics_calls_total{service="cart",status_code="STATUS_CODE_ERROR"}')),
        "the connector's names": (promql('traces_span_metrics_calls_total{service_name="cart"}'), None),
        "histograms": (promql('traces_spanmetrics_latency_bucket{service="cart",le="1.024"}') + FAILURES, None),
        "service graph": (promql('traces_service_graph_request_total{server="cart"}'),
                          promql('traces_service_graph_request_failed_total{server="cart"}')),
        "health": (health["requests"], health["failures"]),
        "map": (edge["requests"], edge["failures"]),
        "Jaeger": (jaeger["callCount"], None),
        "Jaeger's monitor": (calls, calls * monitor("errors")),
        "Zipkin": (zipkin["callCount"], zipkin["errorCount"]),
        "usage": (get("/api/usage", **period)["requests"]["total"], None),
    }
    for slo in get("/api/slos")["slos"]:
        counts[f"SLO from {slo['source']}"] = (slo["total"], slo["total"] - slo["good"])
    # Over a tenth of the spans that arrived are slow, but not of those that there were.
    return counts, monitor("latencies")


@pytest.mark.parametrize(("weight", "sampling"), [
    (4, {"state": "ot=th:c"}),
    (1.6, {"state": "ot=th:6"}),
    (4, {"on_span": {"ratio": 0.25}}),
    (4, {"on_resource": {"ratio": 0.25}, "state": "ot=th:8"}),
], ids=["threshold", "fraction", "probability", "resource"])
def test_all_interfaces_count_the_same_requests(clew, weight, sampling):
    server = jaeger_server.start(partial(zipkin_server.start, clew), "querier.query.weight_attribute=ratio")
    end = int(time.time()) // 60 * 60
    start = end - 300
    for name, selection in [("a", {}), ("b", {"filter": REQUESTS + ' && span.tier = "gold" }'})]:
        slo = json.dumps({"service": "cart", "target": 50, **selection}).encode()
        assert http("PUT", f"{server.url}/api/slos/{name}", slo, server.headers).status == 200
    send(server, start, **sampling)
    requests = SUCCESSES * weight + FAILURES
    for _ in range(2):
        counts, p90 = read_all(server, start, end)
        assert len(counts) == 14
        # Where spans are counted one by one, each weight is rounded up or down at random.
        rounded = {"TraceQL", "TraceQL from spans", "SLO from spans"} if weight % 1 else set()
        assert counts == {
            name: (pytest.approx(requests, abs=12 if name in rounded else 1e-6),
                   None if failures is None else pytest.approx(FAILURES))
            for name, (_, failures) in counts.items()}
        assert p90 == pytest.approx(FAST / 10**6, rel=0.02)
        assert server.get("/api/usage", start=start, end=end).json()["spans"] == 3 * (SUCCESSES + FAILURES)
        # From memory, then from a block.
        server.flush()
