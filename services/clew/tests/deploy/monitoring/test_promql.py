"""Every PromQL function and operator of Prometheus 2 gives the same result in Clew as in a real Prometheus.

Both have the same counters, sampled each minute. Ranges in Prometheus 2 include their start, and those in
Prometheus 3 and Clew do not. So functions of samples get ranges that start between two samples. What only
Prometheus 3 has is tested in libs/query/promql/tests/promql/functions.rs.
"""

import collections
import itertools
import json
import math
import random
import time
import urllib.parse

import pytest

from cluster import wait_until
from harness import http
from matrix import with_sample
from otlp_json import post
from prometheus_server import PROMETHEUS, PROMTOOL, backfilled_prometheus

pytestmark = pytest.mark.skipif(
    PROMETHEUS is None or PROMTOOL is None,
    reason="prometheus is not installed (Debian: apt-get install prometheus)")

# A counter in Clew starts 15 minutes before the query, which is then before the first span.
MINUTES = 14
END = int(time.time()) // 60 * 60 - 120
START = END - MINUTES * 60

OPERATIONS = [("shop", "GET /"), ("shop", "GET /cart"), ("web", "GET /"), ("web", "POST /order"), ("mail", "send")]
# In milliseconds, and not close to the bound of any bucket.
DURATIONS = [3, 20, 70, 300, 1_200, 20_000]
TEMPO_BOUNDS = [2 * 2 ** at for at in range(22)] + [math.inf]
CONNECTOR_BOUNDS = [2, 4, 6, 8, 10, 50, 100, 200, 400, 800, 1_000, 1_400, 2_000, 5_000, 10_000,
                    *(15_000 * 2 ** at for at in range(9)), math.inf]

Span = collections.namedtuple("Span", "service name minute millis")


def traffic():
    """No two operations have the same number of spans in a minute, so that their order is defined."""
    dice = random.Random(11)
    return [Span(service, name, minute, dice.choice(DURATIONS))
            for minute in range(MINUTES)
            for rank, (service, name) in enumerate(OPERATIONS)
            for _ in range(4 * rank + dice.randint(1, 4))]


def otlp(spans):
    def resource_spans(number, span):
        start = (START + span.minute * 60 + 20) * 10**9
        return {"resource": {"attributes": [{"key": "service.name", "value": {"stringValue": span.service}}]},
                "scopeSpans": [{"spans": [{
                    "traceId": f"{number:032x}", "spanId": f"{number:016x}", "name": span.name, "kind": 2,
                    "startTimeUnixNano": str(start), "endTimeUnixNano": str(start + span.millis * 10**6)}]}]}

    return {"resourceSpans": [resource_spans(number, span) for number, span in enumerate(spans, 1)]}


def openmetrics(spans):
    """What Tempo's metrics generator and the span metrics connector would expose."""
    increases = collections.defaultdict(lambda: [0] * MINUTES)
    for span in spans:
        for prefix, histogram, service, unit, bounds in [
                ("traces_spanmetrics", "latency", "service", 1_000, TEMPO_BOUNDS),
                ("traces_span_metrics", "duration_milliseconds", "service_name", 1, CONNECTOR_BOUNDS)]:
            labels = (f'{service}="{span.service}",span_name="{span.name}",span_kind="SPAN_KIND_SERVER",'
                      'status_code="STATUS_CODE_UNSET"')
            values = {f"calls_total{{{labels}}}": 1, f"{histogram}_count{{{labels}}}": 1,
                      f"{histogram}_sum{{{labels}}}": span.millis / unit}
            for bound in bounds:
                shown = "+Inf" if math.isinf(bound) else f"{bound / unit:.10g}"
                values[f'{histogram}_bucket{{{labels},le="{shown}"}}'] = int(span.millis <= bound)
            for series, value in values.items():
                increases[f"{prefix}_{series}"][span.minute] += value
    lines = [f"{series} {total} {START + 60 * minute}\n" for series, values in sorted(increases.items())
             for minute, total in enumerate(itertools.accumulate(values), 1)]
    return "".join(lines) + "# EOF\n"


@pytest.fixture(scope="module")
def apis(start, tmp_path_factory):
    """The APIs of Clew and of a Prometheus with the same traffic."""
    directory, spans = tmp_path_factory.mktemp("promql"), traffic()
    (directory / "metrics").write_text(openmetrics(spans))
    clew = start()
    post(clew, clew.otlp_http, otlp(spans))
    with backfilled_prometheus(directory, "--web.enable-remote-write-receiver") as prometheus:
        yield f"{clew.url}/prometheus/api/v1", f"{prometheus}/api/v1"


ABBREVIATIONS = {
    "COUNTER": "traces_spanmetrics_calls_total",
    # It rises and falls.
    "GAUGE": "increase(traces_spanmetrics_calls_total[1m])",
    "BUCKETS": "traces_spanmetrics_latency_bucket",
    "SERVICES": "sum by (service) (traces_spanmetrics_calls_total)",
    # Series that come and go.
    "GAPS": "(traces_spanmetrics_calls_total % 3 > 0)",
    "SPECIAL": "(" + " or ".join(f'label_replace(vector({value}), "value", "{value}", "", "")'
                                 for value in ["NaN", "+Inf", "-Inf", "0", "-2.5", "0.5", "1", "1e22", "3e-9"]) + ")",
}

MATH = ("abs ceil floor round sgn sqrt exp ln log2 log10 sin cos tan asin acos atan sinh cosh tanh asinh acosh atanh "
        "rad deg").split()
CALENDAR = "minute hour day_of_week day_of_month day_of_year days_in_month month year".split()
OVER_TIME = [f"{name}_over_time" for name in "avg min max sum count last present stddev stdvar".split()]
OF_SAMPLES = [*(f"{name}(RANGE)" for name in [*OVER_TIME, "changes", "resets", "deriv", "irate", "idelta"]),
              "quantile_over_time(0.3, RANGE)", "predict_linear(RANGE, 600)", "holt_winters(RANGE, 0.3, 0.6)"]
RANGES = ["COUNTER[5m30s]", "COUNTER[3m30s] offset 2m", "COUNTER[4m30s] @ end()", "GAUGE[5m30s:1m]",
          "GAPS[6m30s:1m]", "GAUGE[6m30s:2m] offset 1m", f"GAUGE[4m30s:] @ {END - 60}"]
AGGREGATIONS = [*(f"{name}(OF)" for name in "sum avg min max count group stddev stdvar".split()),
                "quantile(0.4, OF)", "topk(2, OF)", "bottomk(1, OF)", 'count_values("value", OF)']
ARITHMETIC = ["+", "-", "*", "/", "%", "^", "atan2"]
COMPARISONS = ["==", "!=", ">", "<", ">=", "<="]

QUERIES = {
    "selectors": [
        "COUNTER", 'COUNTER{service="shop"}', 'COUNTER{service!="shop"}', 'COUNTER{span_name=~"GET.*"}',
        'COUNTER{span_name!~"GET /|send", cluster=""}', '{__name__=~"traces_spanmetrics_(calls_total|latency_sum)"}',
        "COUNTER offset 3m", "COUNTER offset 1m - COUNTER offset 4m", "sum(COUNTER) - sum(COUNTER offset 3m)",
        f"COUNTER @ {END - 300}", f"COUNTER @ {END - 300} offset -2m", "COUNTER - COUNTER @ start()",
        "COUNTER @ end()", "max_over_time((COUNTER - COUNTER @ start())[3m30s:1m])",
        "max_over_time(sum_over_time(GAUGE[2m30s:1m])[3m30s:1m] offset 1m)",
    ],
    "numbers": ["1 + 2 * 3 ^ 2 ^ 0.5 % 5", "-2 ^ 2", "0x1f + 1e-3", "-Inf", "NaN", "pi()", "time()", "-time()",
                "vector(time())", "scalar(sum(COUNTER))", "scalar(COUNTER)", "-COUNTER", "+COUNTER", "-SPECIAL"],
    "math": [
        *(f"{name}({of})" for name in MATH for of in ["COUNTER / 90 - 0.7", "SPECIAL < 100 or SPECIAL * Inf"]),
        "abs(COUNTER)", "round(COUNTER / 7, 0.1)", "round(COUNTER, 25)", "round(COUNTER, 0)",
        *(f"{call}".replace("OF", of) for of in ["COUNTER", "SPECIAL"] for call in [
            "clamp(OF, 0.7, 100)", "clamp(OF, NaN, 1)", "clamp_min(OF, 100)", "clamp_max(OF, scalar(avg(GAUGE)))",
            "clamp_min(OF, NaN)", "clamp(OF, 2, 1) or vector(7)"]),
    ],
    "time": [
        *(f"{name}({of})" for name in CALENDAR for of in ["", "COUNTER * 12345678", "vector(951782400)", "-COUNTER"]),
        "timestamp(COUNTER)", "timestamp(GAUGE)", f"timestamp(COUNTER @ {END - 120})", "timestamp(vector(1))",
    ],
    "change": [
        *(f"{name}({of})" for name in ["rate", "increase", "delta"] for of in [
            "COUNTER[5m]", "COUNTER[2m] offset 3m", "COUNTER[3m] @ end()", "GAUGE[5m30s:1m]", "GAPS[6m30s:1m]",
            "(COUNTER + 1000)[12m30s:1m]"]),
        "irate(COUNTER[1m])",
    ],
    "over time": [
        # In a range query of Prometheus 2.42, the range of predict_linear moves despite @.
        *(call.replace("RANGE", of) for call in OF_SAMPLES for of in RANGES
          if not (call.startswith("predict_linear") and "@" in of)),
        *(f"{name}(SPECIAL[3m30s:1m])" for name in [*OVER_TIME, "changes", "resets", "deriv"]),
        "quantile_over_time(2, COUNTER[3m30s])", "quantile_over_time(time() % 180 / 180, COUNTER[3m30s])",
    ],
    "absence": [
        'absent(COUNTER{service="none", span_name=~"x"})', 'absent(none{a="1", a="2", b="3"})', "absent(sum(none))",
        'absent(COUNTER{service="mail"} % 2 == 0) or vector(2)', 'absent_over_time(none{service="shop"}[5m])',
        "absent_over_time(COUNTER[5m]) or vector(2)", 'absent_over_time(none{a="b"}[5m:1m])',
        'absent_over_time({service="shop"}[5m]) or vector(2)',
    ],
    "aggregations": [
        *(call.replace("OF", "GAUGE") + grouping for call in AGGREGATIONS
          for grouping in ["", " by (service)", " without (service)"]),
        *(call.replace("OF", of) for call in AGGREGATIONS for of in ["COUNTER", "SPECIAL"]),
        "sum by (__name__) (COUNTER)", 'count_values by (service) ("service", GAUGE % 2)', "quantile(-1, COUNTER)",
        "quantile(NaN, COUNTER)", "quantile(0, SPECIAL)", "topk(scalar(count(SERVICES)), COUNTER)",
        'count_values without (span_name) ("value", GAPS)',
    ],
    "operators": [
        *(pattern.replace("OP", operator) for operator in ARITHMETIC for pattern in [
            "7 OP 3", "GAUGE OP 3", "3 OP GAUGE", "GAUGE OP GAPS", "SPECIAL OP 0", "1 OP SPECIAL"]),
        *(pattern.replace("OP", operator) for operator in COMPARISONS for pattern in [
            "2 OP bool 2", "GAUGE % 3 OP 1", "1 OP GAUGE % 3", "COUNTER OP bool 60", "SPECIAL OP bool NaN",
            "GAUGE % 3 OP GAPS", "COUNTER OP bool COUNTER offset 1m"]),
        *(f"COUNTER {operator} {matching} (GAPS > 1)" for operator in ["and", "or", "unless"]
          for matching in ["", "on (service)", "ignoring (service)"]),
        "COUNTER > 60", "GAPS or COUNTER * 2", "GAPS or on () vector(1)", "COUNTER / on (service) group_left SERVICES",
        "SERVICES - on (service) group_right COUNTER", "SERVICES >= on (service) group_right COUNTER",
        'COUNTER{service="shop"} / ignoring (service) COUNTER{service="web"}',
        'COUNTER{service="web"} > on (span_name) COUNTER{service="shop"}',
        "SERVICES * on (service) group_left (span_name) topk by (service) (1, GAUGE)",
        "none / on (service) COUNTER or vector(1)",
    ],
    "labels": [
        *(f"label_replace(COUNTER, {arguments})" for arguments in [
            '"verb", "$1", "span_name", "(.+) .*"', '"span_name", "${2}_$1", "span_name", "(GET) (.*)"',
            '"x", "$path$$", "span_name", ".* (?P<path>.*)"', '"x", "$1x$9", "service", "(.*)"',
            '"span_kind", "", "service", "shop"', '"x", "y", "", ""', '"x", "y", "service", "sho"',
            '"__name__", "calls", "service", "web|{id}"', '"x", "$0", "service", `\\w+`']),
        *(f"label_join(COUNTER, {arguments})" for arguments in [
            '"id", "->", "service", "span_name"', '"id", "-", "none", "service"', '"span_kind", ""']),
    ],
    "histograms": [
        *(f"histogram_quantile({quantile}, {of})" for quantile in [0, 0.3, 0.77, 1, -1, 2, "NaN"]
          for of in ["BUCKETS", "sum by (le, service) (increase(BUCKETS[5m]))"]),
        'histogram_quantile(0.5, BUCKETS{le!="+Inf"})', "histogram_quantile(0.5, BUCKETS % 7)",
        'histogram_quantile(0.5, BUCKETS{le="+Inf"})',
        "histogram_count(BUCKETS) or histogram_sum(BUCKETS) or vector(1)",
    ],
    # Forms that the dashboards of the OpenTelemetry demo use.
    "connector": [
        "traces_span_metrics_calls_total", "traces_span_metrics_duration_milliseconds_bucket",
        "topk(7, histogram_quantile(0.65, sum(rate(traces_span_metrics_duration_milliseconds_bucket"
        '{service_name=~".*", span_name=~".*"}[5m])) by (le, service_name)))',
        "sum by (span_name, service_name) (increase(traces_span_metrics_duration_milliseconds_sum[5m]) "
        "/ increase(traces_span_metrics_duration_milliseconds_count[5m\n]))",
        "count by (service_name) (count_over_time(traces_span_metrics_calls_total[1h]))",
        'sum({__name__=~".*traces_span_metrics_calls_total", service_name=~"shop|web"}) by (span_name)',
    ],
}
INSTANT_ONLY = ["COUNTER[5m30s]", "COUNTER[2m30s] offset 3m", f"COUNTER[1h] @ {END - 180}", "GAPS[5m30s:1m]",
                "(sum(COUNTER)[5m30s:2m])", '"text"']
PINNED = [f"predict_linear(COUNTER[4m30s] @ {END - 120}, 600)"]
SORTED = ["sort(GAUGE)", "sort_desc(COUNTER)", "sort(SPECIAL)", "sort_desc(SPECIAL)", "topk(3, GAUGE)",
          "bottomk(3, GAUGE)"]
INVALID = [
    "COUNTER / on (service) COUNTER", "COUNTER / on (service) SERVICES", "1 > 2", "rate(COUNTER)", "ln(0)",
    'abs({__name__=~"traces_spanmetrics_(calls_total|latency_sum)"})', "holt_winters(COUNTER[5m], 0, 0.5)",
    'label_replace(COUNTER, "span_name", "", "", "")', 'label_replace(COUNTER, "a", "b", "c", "(")',
    'label_join(COUNTER, "", "-", "service")', 'count_values("", COUNTER)', "COUNTER and 1",
]


def expand(query):
    for abbreviation, text in ABBREVIATIONS.items():
        query = query.replace(abbreviation, text)
    return query


def request(api, path, query, **parameters):
    form = urllib.parse.urlencode({"query": expand(query), **parameters}).encode()
    return http("POST", f"{api}/{path}", form, {"content-type": "application/x-www-form-urlencoded"})


def samples(answer):
    """The type of a result, and its values by series and time, in their order."""
    assert answer.status == 200, answer
    kind, result = answer.json()["data"]["resultType"], answer.json()["data"]["result"]
    if kind in ("scalar", "string"):
        result = [{"metric": {}, "value": result}]
    return kind, {(json.dumps(series["metric"], sort_keys=True), when): value for series in result
                  for when, value in series.get("values") or [series["value"]]}


def is_same(found, expected):
    return found == expected or math.isclose(float(found), float(expected), rel_tol=1e-9, abs_tol=1e-12)


def differences(apis, path, query, is_sorted=False, **times):
    (kind, found), (expected_kind, expected) = (samples(request(api, path, query, **times)) for api in apis)
    if not expected and path == "query_range":
        return [f"{query}: nothing to compare"]
    if kind != expected_kind or (is_sorted and list(found) != list(expected)):
        return [f"{query}: {kind} {list(found)}, expected {expected_kind} {list(expected)}"]
    wrong = [(key, found.get(key), expected.get(key)) for key in sorted({*found, *expected})
             if key not in found or key not in expected or not is_same(found[key], expected[key])]
    return [f"{query} ({path}): series, found, expected: {wrong[0]}"] if wrong else []


@pytest.mark.parametrize("topic", with_sample(QUERIES, "selectors", "change", "histograms"))
def test_results_are_those_of_prometheus(apis, topic):
    found = []
    for query in QUERIES[topic]:
        found += differences(apis, "query", query, time=END)
        found += differences(apis, "query_range", query, start=END - 240, end=END, step=60)
    assert not found, "\n".join(found)


def test_instant_queries_return_ranges_and_keep_their_order(apis):
    found = [difference for query in INSTANT_ONLY + PINNED + SORTED
             for difference in differences(apis, "query", query, is_sorted=query in SORTED, time=END)]
    assert not found, "\n".join(found)


def test_invalid_queries_fail_in_both(apis):
    for query in INVALID:
        statuses = [request(api, "query", query, time=END).status for api in apis]
        assert all(status in (400, 422) for status in statuses), (query, statuses)
    for query in INSTANT_ONLY:
        statuses = [request(api, "query_range", query, start=END, end=END, step=60).status for api in apis]
        assert statuses == [400, 400], query


def test_queries_are_formatted_as_by_prometheus(apis):
    for query in ["sum(rate(a{z='1',b=~`x`}[300s] offset 60m))by(b) # why", "a/on(b)group_left(c)d>bool 1",
                  "histogram_quantile(0.9, sum by (le) (rate(BUCKETS[5m]))) / sum(GAUGE) + max_over_time(GAPS[1h:1m])"]:
        found, expected = (request(api, "format_query", query).json() for api in apis)
        assert found == expected
    assert [request(api, "format_query", "sum(").status for api in apis] == [400, 400]


@pytest.mark.long
def test_remote_write_sends_the_names_of_the_connector_by_setting(apis, start):
    _, prometheus = apis
    for service, is_on in [("without", "false"), ("with", "true")]:
        clew = start(f"querier.remote_write.url={prometheus}/write", f"querier.remote_write.connector_names={is_on}")
        wait_until(lambda clew=clew: "by remote write" in clew.log_text(), "the start of remote write")
        spans = [Span(service, "GET /", (int(time.time()) - START) // 60, 20)] * 3
        post(clew, clew.otlp_http, otlp(spans))

    def totals(query):
        return sorted(samples(request(prometheus, "query", query))[1].values())

    # A minute is sent half a minute after its end.
    wait_until(lambda: totals('COUNTER{service=~"with|without"}') == ["3", "3"], "the metrics of both", 300)
    assert totals('traces_span_metrics_calls_total{service_name="with"}') == ["3"]
    assert totals('traces_span_metrics_duration_milliseconds_sum{service_name="with"}') == ["60"]
    assert totals('{service_name="without"}') == []
