"""The Prometheus API: the alerts and budgets that Sloth's dashboards show, and the memory of queries."""

import datetime
import time
import urllib.parse

import pytest

from cluster import wait_until
from harness import http
from otlp_json import send_spans

CALLS = "traces_spanmetrics_calls_total"


def send(server, spans):
    """Sends a request of 10 ms for each of (name, start in seconds, whether it failed)."""
    written = [{"traceId": f"{number:032x}", "spanId": f"{number:016x}", "name": name, "kind": 2,
                "startTimeUnixNano": str(start * 10**9), "endTimeUnixNano": str(start * 10**9 + 10**7),
                "status": {"code": 2 if has_failed else 0}}
               for number, (name, start, has_failed) in enumerate(spans, 1)]
    send_spans(server, written)


def post(server, path, **form):
    return http("POST", f"{server.url}/prometheus/api/v1/{path}", urllib.parse.urlencode(form).encode(),
                {"content-type": "application/x-www-form-urlencoded", **server.headers}, timeout=120)


def data(server, path, **form):
    answer = post(server, path, **form)
    assert answer.status == 200 and "warnings" not in answer.json(), answer
    return answer.json()["data"]


def values(server, query, **form):
    return [float(series["value"][1]) for series in data(server, "query", query=query, **form)["result"]]


def test_sloths_dashboards_show_alerts_and_the_budget_of_the_month(clew, tmp_path):
    slos = tmp_path / "slos.yaml"
    slos.write_text("slos: [{name: orders, service: shop, target: 99.9}, {name: lax, service: shop, target: 50},"
                    " {name: real, service: shop, filter: '{ span.synthetic = nil }', target: 99.9}]")
    server = clew(f"querier.slo.path={slos}")
    end = int(time.time()) // 60 * 60
    assert data(server, "alerts") == {"alerts": []}
    # In each of 70 minutes, one of ten requests fails: a burn rate of 100.
    send(server, [("GET /", end - 60 * minute + 30, number == 0) for minute in range(1, 71) for number in range(10)])
    for slo, expected in [("orders", 1), ("real", 1), ("lax", 0)]:
        for severity in ("page", "ticket"):
            selector = f'ALERTS{{sloth_service="shop", sloth_slo="{slo}", sloth_severity="{severity}"}}'
            assert values(server, f"max({selector}) OR on() vector(0)", time=end) == [expected], selector
    alerts = data(server, "alerts")["alerts"]
    assert sorted((alert["labels"]["sloth_id"], alert["labels"]["sloth_severity"]) for alert in alerts) == [
        ("shop-orders", "page"), ("shop-orders", "ticket"), ("shop-real", "page"), ("shop-real", "ticket")]
    for alert in alerts:
        assert (alert["state"], float(alert["value"])) == ("firing", pytest.approx(100))
        # It took ten minutes to reach `requests_min`.
        assert datetime.datetime.fromisoformat(alert["activeAt"]).timestamp() == end - 3_600

    hour = end // 3_600 * 3_600
    month = datetime.datetime.fromtimestamp(hour, datetime.UTC).month
    of_slo = '{sloth_slo="orders"}'
    spent = f"sum_over_time((slo:sli_error:ratio_rate1h{of_slo} * on() group_left() " \
            f"(month() == bool vector({month})))[32d:1h])"
    budget = f"slo:error_budget:ratio{of_slo} * on() group_left() (24 * days_in_month())"
    [days] = values(server, "days_in_month()", time=hour)
    hours = [when for when in (hour, hour - 3_600)
             if when > end - 4_200 and datetime.datetime.fromtimestamp(when, datetime.UTC).month == month]
    left = values(server, f"1 - ({spent} / on(sloth_id) ({budget}))", time=hour)
    assert left == [pytest.approx(1 - len(hours) * 0.1 / (0.001 * 24 * days))]


def test_exemplars_of_the_connectors_metrics_are_in_milliseconds(server):
    send(server, [("GET /", int(time.time()) - 90, False)])
    query = 'rate(traces_span_metrics_duration_milliseconds_bucket{service_name="shop"}[5m])'
    [series] = data(server, "query_exemplars", query=query)
    assert series["seriesLabels"]["service_name"] == "shop" and "service" not in series["seriesLabels"]
    assert float(series["exemplars"][0]["value"]) == pytest.approx(10, rel=0.02)


def balanced_sum(terms):
    half = len(terms) // 2
    return f"({balanced_sum(terms[:half])}+{balanced_sum(terms[half:])})" if half else terms[0]


def test_queries_stay_within_the_memory_for_reads(clew):
    # With one arena, all threads reuse freed memory, so the peak of the process is what was in use.
    server = clew("read_memory_max=64MiB", "querier.query.samples_max=1000000000",
                  env={"_RJEM_MALLOC_CONF": "narenas:1"})
    now = int(time.time())
    send(server, [(f"GET /{number}", now - 120, False) for number in range(500)])
    assert values(server, f"sum(increase({CALLS}[1h]))") == [500]
    before = server.peak_bytes()
    assert values(server, f"max_over_time({balanced_sum(['a'] * 240)}[1d:1s])") == []
    # Each of these would need more, most of them gigabytes.
    for query in [
        f"max_over_time({balanced_sum([f'{CALLS} offset {number}ms' for number in range(1, 241)])}[1d:1s])",
        f"max_over_time({CALLS}[1d:1s])",
        f"max_over_time(last_over_time({CALLS}[1h] @ end())[1d:1s])",
        "max_over_time(count_values('time', vector(time()))[3h:1s])",
        "max_over_time((" + "vector(1) + (" * 45 + "vector(1)" + ")" * 45 + ")[1d:1s])",
    ]:
        answer = post(server, "query", query=query)
        assert answer.status == 422 and "needs more than 32MiB of memory" in answer.text, (query, answer)
    assert server.peak_bytes() - before < 64 << 20
    wait_until(lambda: server.metric("clew_read_memory_bytes") == 0, "all memory is given back")
