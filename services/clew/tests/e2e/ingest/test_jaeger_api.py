"""Every endpoint of Jaeger's query API, from heads and from blocks, and its pages."""

import contextlib
import datetime
import json
import time
import urllib.parse
from http.client import HTTPConnection

import pytest

from harness import Answer, eventually, free_ports, http, run_clew
from otlp_json import key_values
from tenant_limits import limit

MS, MINUTE = 1_000_000, 60_000_000_000
# A full minute. All spans start in the minute after it.
BASE = (time.time_ns() // MINUTE - 20) * MINUTE
BASE_US, BASE_MS = BASE // 1_000, BASE // MS
INTERNAL, SERVER, CLIENT, PRODUCER, CONSUMER = 1, 2, 3, 4, 5

ORDER, FAILED, SHORT, ORPHAN, ODD, NAMELESS, OLD = (
    "a1" * 16, "b2" * 16, "00000000000000000000000000000abc", "c3" * 16, "d4" * 16, "e5" * 16, "f6" * 16)
UNKNOWN = "99" * 16
ODD_SERVICE, ODD_TEXT = 'a/b +"c" ü', '" } || { true } \\ \n'
LONG_NAME = "x" * 300


def span(trace, number, service, name, kind, second, nanos=MS, parent=None, tags=None, process=None, logs=(), **more):
    """A `ResourceSpans` with one span."""
    start = BASE + second * 1_000 * MS
    fields = {
        "traceId": trace, "spanId": f"{number:016x}", "parentSpanId": f"{parent:016x}" if parent else "",
        "name": name, "kind": kind, "startTimeUnixNano": str(start), "endTimeUnixNano": str(start + nanos),
        "attributes": key_values(tags or {}),
        "events": [{"name": event, "timeUnixNano": str(start), "attributes": key_values(values)}
                   for event, values in logs],
        **more,
    }
    resource = {**({"service.name": service} if service else {}), **(process or {})}
    scope = {"name": f"lib-{service}", "version": "1.2"}
    return {"resource": {"attributes": key_values(resource)}, "scopeSpans": [{"scope": scope, "spans": [fields]}]}


SHOP = [
    span(ORDER, 1, "web", "GET /order", SERVER, 1, 120 * MS + 500, process={"hostname": "web-1"},
         tags={"http.status_code": 200, "cached": True, "ratio": 0.25, "url": "http://a:80/b", "code": "007"},
         logs=[("retry", {"attempt": 2}), ("gave up", {"level": "warn"})]),
    span(ORDER, 2, "web", "call", CLIENT, 1, 50 * MS, parent=1, tags={"peer": "cart"}),
    span(ORDER, 3, "cart", "load", SERVER, 1, 40 * MS, parent=2),
    span(ORDER, 4, "cart", "SELECT", CLIENT, 1, parent=3, tags={"db.system": "postgresql", "db.name": "carts"}),
    span(ORDER, 5, "web", "publish", PRODUCER, 1, parent=1),
    span(ORDER, 6, "mail", "send", CONSUMER, 2, parent=5),
    span(FAILED, 1, "web", "GET /order", SERVER, 10, 30_000 * MS, tags={"http.status_code": "500", "code": 7},
         status={"code": 2, "message": "timed out"}),
    span(FAILED, 2, "web", "call", CLIENT, 10, parent=1),
    span(FAILED, 3, "cart", "load", SERVER, 10, parent=2),
    span(SHORT, 1, "web", "call", 0, 20, status={"code": 1}),
    span(ORPHAN, 2, "mail", "render", INTERNAL, 30, parent=1),
    span(ODD, 1, ODD_SERVICE, ODD_TEXT, SERVER, 40,
         tags={ODD_TEXT: ODD_TEXT, "*": "star", "other": "moon", "none": ""}),
    span(NAMELESS, 1, None, "anonymous", SERVER, 50),
    span(OLD, 1, "web", "GET /old", SERVER, -3 * 24 * 3_600),
]
SERVICES = sorted(["web", "cart", "mail", ODD_SERVICE, "OTLPResourceNoServiceName"])

# More services than a page of any list, and more names than a rollup keeps.
FLEET = [f"service-{number:04}" for number in range(1_500)]
NAMES = [f"GET /user/{number}" for number in range(1_200)]
MANY = [
    *(span(f"{1:016x}{at + 1:016x}", 1, "gateway", name, SERVER, 1) for at, name in enumerate(NAMES)),
    *(span(f"{2:016x}{at + 1:016x}", 1, "edge", "call", CLIENT, 1) for at in range(len(FLEET))),
    *(span(f"{2:016x}{at + 1:016x}", 2, name, "serve", SERVER, 1, parent=1) for at, name in enumerate(FLEET)),
    span(ORDER, 1, LONG_NAME, LONG_NAME, SERVER, 1),
    span(NAMELESS, 1, None, LONG_NAME, SERVER, 1),
]


def start(clew, *settings, **options):
    grpc, thrift, query = free_ports(3)
    server = clew("jaeger.enabled=true", f"jaeger.grpc_addr=127.0.0.1:{grpc}",
                  f"jaeger.thrift_http_addr=127.0.0.1:{thrift}", f"jaeger.query_addr=127.0.0.1:{query}",
                  *settings, **options)
    server.jaeger_port = query
    return server


def send(server, tenant, spans):
    headers = {"Content-Type": "application/json", "X-Scope-OrgID": tenant}
    answer = http("POST", server.otlp_http, json.dumps({"resourceSpans": spans}).encode(), headers)
    assert answer.status == 200 and "rejected" not in answer.text, answer


def get(server, path, parameters=None, tenant="shop", method="GET", body=None):
    """Sends the path as it is, and follows no redirect."""
    query = "?" + urllib.parse.urlencode(parameters, doseq=True) if parameters else ""
    with contextlib.closing(HTTPConnection("127.0.0.1", server.jaeger_port, timeout=60)) as connection:
        connection.request(method, path + query, body, {"X-Scope-OrgID": tenant} if tenant else {})
        response = connection.getresponse()
        return Answer(response.status, response.headers, response.read())


def get_json(server, path, parameters=None, **options):
    answer = get(server, path, parameters, **options)
    assert answer.status == 200 and "X-Clew-Partial" not in answer.headers, (path, parameters, answer)
    assert answer.headers["Content-Type"] == "application/json"
    return answer.json()


def envelope(data, total=0, errors=None):
    return {"data": data, "total": total, "limit": 0, "offset": 0, "errors": errors}


def rfc3339(second):
    return datetime.datetime.fromtimestamp(BASE // (1_000 * MS) + second, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


V3_RANGE = {"query.startTimeMin": rfc3339(0), "query.startTimeMax": rfc3339(60)}


@pytest.fixture(scope="module")
def server(clew_of_module):
    server = start(clew_of_module, "multitenancy_enabled=true", "querier.query.trace_bytes_max=64KiB")
    send(server, "shop", SHOP)
    send(server, "many", MANY)
    return server


@pytest.fixture(scope="module", params=["heads", "blocks"])
def stored(request, server):
    if request.param == "blocks":
        server.flush()
    return server


def test_lists(stored):
    links = [{"parent": "web", "child": "cart", "callCount": 2}, {"parent": "web", "child": "mail", "callCount": 1}]
    operations = [("GET /old", "server"), ("GET /order", "server"), ("call", ""), ("call", "client"),
                  ("publish", "producer")]
    operations = [{"name": name, "spanKind": kind} for name, kind in operations]
    for path, parameters, expected in [
        ("/api/services", {}, envelope(SERVICES, 5)),
        ("/api/services", {"prettyPrint": "true", "unknown": "x"}, envelope(SERVICES, 5)),
        ("/api/services/web/operations", {}, envelope(["GET /old", "GET /order", "call", "publish"], 4)),
        ("/api/services/nobody/operations", {}, envelope([])),
        ("/api/services/OTLPResourceNoServiceName/operations", {}, envelope(["anonymous"], 1)),
        (f"/api/services/{urllib.parse.quote(ODD_SERVICE, safe='')}/operations", {}, envelope([ODD_TEXT], 1)),
        (f"/api/services/{urllib.parse.quote(ODD_SERVICE, safe='/+')}/operations", {}, envelope([ODD_TEXT], 1)),
        ("/api/operations", {"service": "web"}, envelope(operations, 5)),
        ("/api/operations", {"service": "web", "spanKind": ""}, envelope(operations, 5)),
        ("/api/operations", {"service": "web", "spanKind": "server"}, envelope(operations[:2], 2)),
        ("/api/operations", {"service": "web", "spanKind": "SPAN_KIND_CLIENT"}, envelope([operations[3]], 1)),
        ("/api/dependencies", {}, envelope(links)),
        ("/api/dependencies", {"endTs": BASE_MS + 60_000, "lookback": 604_800_000}, envelope(links)),
        ("/api/dependencies", {"endTs": BASE_MS + 60_000, "lookback": 60_000}, envelope(links)),
        ("/api/dependencies", {"endTs": BASE_MS + 120_000, "lookback": 60_000}, envelope([])),
        ("/api/dependencies", {"endTs": BASE_MS}, envelope([])),
        ("/api/dependencies", {"endTs": 0}, envelope([])),
        ("/api/dependencies", {"endTs": 2**63 - 1, "lookback": 2**63 - 1}, envelope(links)),
        ("/api/dependencies", {"service": "mail"}, envelope(links[1:])),
        ("/api/metrics/minstep", {}, envelope(60_000)),
        ("/api/v3/services", {}, {"services": SERVICES}),
        ("/api/v3/operations", {"service": "nobody"}, {"operations": []}),
        ("/api/v3/operations", {"service": "web", "span_kind": "internal"},
         {"operations": [{"name": "call", "spanKind": "internal"}]}),
        ("/api/v3/dependencies", {"start_time": rfc3339(0), "endTime": rfc3339(60)},
         {"dependencies": [{**link, "callCount": str(link["callCount"])} for link in links]}),
    ]:
        assert get_json(stored, path, parameters) == expected, (path, parameters)
    assert "\n" in get(stored, "/api/services", {"prettyPrint": "true"}).text


def test_search(stored):
    def tags(values, **more):
        return {"tags": json.dumps(values), **more}

    for parameters, expected in [
        ({}, [SHORT, FAILED, ORDER]),
        ({"operation": "", "tags": "{}", "minDuration": "", "maxDuration": "0", "limit": 0}, [SHORT, FAILED, ORDER]),
        ({"service": "nobody"}, []),
        ({"service": "we"}, []),
        ({"service": "OTLPResourceNoServiceName"}, [NAMELESS]),
        ({"operation": "GET /order"}, [FAILED, ORDER]),
        ({"operation": "load"}, []),
        ({"limit": 2}, [SHORT, FAILED]),
        ({"spanKind": "producer"}, [ORDER]),
        ({"spanKind": ["producer", "unspecified"]}, [SHORT, ORDER]),
        ({"minDuration": "1.5s"}, [FAILED]),
        ({"minDuration": "120ms", "maxDuration": "120000µs"}, [ORDER]),
        ({"operation": "call", "minDuration": "51ms"}, []),
        ({"start": BASE_US, "end": BASE_US + 5_000_000}, [ORDER]),
        ({"start": BASE_US + 45_000_000}, []),
        ({"end": BASE_US + 15_000_000, "lookback": "custom"}, [FAILED, ORDER]),
        ({"start": 0, "end": 0}, []),
        ({"lookback": "4d"}, [SHORT, FAILED, ORDER, OLD]),
        ({"lookback": "5m"}, []),
        ({"lookback": "5m", "start": BASE_US}, [SHORT, FAILED, ORDER]),
        (tags({"error": "true"}), [FAILED]),
        (tags({"error": True}), [FAILED]),
        (tags({"error": "false"}, operation="GET /order"), [ORDER]),
        (tags({"otel.status_code": "OK"}), [SHORT]),
        (tags({"otel.status_description": "timed out"}), [FAILED]),
        (tags({"span.kind": "client"}), [FAILED, ORDER]),
        (tags({"span.kind": "sideways"}), []),
        (tags({"otel.scope.name": "lib-web", "otel.library.version": "1.2"}), [SHORT, FAILED, ORDER]),
        (tags({"otel.scope.name": "lib-cart"}), []),
        (tags({"http.status_code": "200"}), [ORDER]),
        (tags({"http.status_code": 500}), [FAILED]),
        (tags({"cached": "true", "ratio": "0.25"}), [ORDER]),
        (tags({"code": "007"}), [ORDER]),
        (tags({"hostname": "web-1"}), [ORDER]),
        # In two logs of one span, but not in two spans.
        (tags({"event": "retry", "attempt": "2", "level": "warn"}), [ORDER]),
        (tags({"cached": "true", "peer": "cart"}), []),
        ({"tag": ["url:http://a:80/b", "cached:true"]}, [ORDER]),
        (tags({"error": "true"}, tag="cached:true"), []),
        (tags({ODD_TEXT: ODD_TEXT, "*": "star", "none": ""}, service=ODD_SERVICE, operation=ODD_TEXT), [ODD]),
        (tags({"*": "moon"}, service=ODD_SERVICE), []),
        (tags({"url": ODD_TEXT}), []),
        (tags({f"key{at}": str(at) for at in range(50)}), []),
        ({"service": '" || true || name = "'}, []),
        ({"service": "", "traceID": [ORDER, "ABC", ORDER]}, [ORDER, SHORT]),
    ]:
        found = get_json(stored, "/api/traces", {"service": "web", **parameters})
        assert [trace["traceID"].rjust(32, "0") for trace in found["data"]] == expected, parameters
        assert found == envelope(found["data"])


def test_traces(stored):
    found = get_json(stored, f"/api/traces/{ORDER}")
    [trace] = found["data"]
    assert found == envelope([trace])
    assert sorted(each["spanID"] for each in trace["spans"]) == [f"{number:016x}" for number in range(1, 7)]
    [load] = [each for each in trace["spans"] if each["operationName"] == "load"]
    assert (load["startTime"], load["duration"]) == (BASE_US + 1_000_000, 40_000)
    assert load["references"] == [{"refType": "CHILD_OF", "traceID": ORDER, "spanID": f"{2:016x}"}]
    assert trace["processes"][load["processID"]]["serviceName"] == "cart"
    [root] = [each for each in trace["spans"] if not each["references"]]
    for key, kind, value in [("http.status_code", "int64", 200), ("cached", "bool", True), ("ratio", "float64", 0.25),
                             ("span.kind", "string", "server"), ("otel.scope.name", "string", "lib-web")]:
        assert {"key": key, "type": kind, "value": value} in root["tags"]
    assert {field["key"]: field["value"] for field in root["logs"][0]["fields"]} == {"event": "retry", "attempt": 2}
    assert trace["processes"][root["processID"]]["tags"] == [{"key": "hostname", "type": "string", "value": "web-1"}]
    # A search returns whole traces, not only the spans that match.
    assert get_json(stored, "/api/traces", {"service": "mail", "operation": "send"}) == found
    assert get_json(stored, f"/api/traces/{ORDER.upper()}", {"start": 1, "end": 2, "raw": "true"}) == found
    assert get_json(stored, "/api/traces", {"traceID": [UNKNOWN, ORDER]}) == envelope(
        [trace], errors=[{"msg": "trace not found", "traceID": UNKNOWN}])
    for spelling in ["abc", "ABC", "0000000000000abc", SHORT, "abc%20"]:
        assert get_json(stored, f"/api/traces/{spelling}")["data"][0]["traceID"] == "0000000000000abc"


def otlp_spans(found):
    return [each for resource in found["result"]["resourceSpans"]
            for scope in resource["scopeSpans"] for each in scope["spans"]]


def test_api_v3(stored):
    spans = otlp_spans(get_json(stored, f"/api/v3/traces/{FAILED.upper()}", {"start_time": rfc3339(0)}))
    assert sorted((each["traceId"], each["spanId"], each["kind"], each.get("status")) for each in spans) == [
        (FAILED, f"{1:016x}", SERVER, {"code": 2, "message": "timed out"}),
        (FAILED, f"{2:016x}", CLIENT, None),
        (FAILED, f"{3:016x}", SERVER, None),
    ]
    for parameters, expected in [
        ({}, [NAMELESS, ODD, ORPHAN, SHORT, FAILED, ORDER]),
        ({"query.serviceName": "cart"}, [FAILED, ORDER]),
        ({"query.service_name": "web", "query.operation_name": "publish"}, [ORDER]),
        ({"query.attributes": '{"error": "true"}'}, [FAILED]),
        ({"query.attributes[http.status_code]": "200"}, [ORDER]),
        ({"query.durationMin": "100ms", "query.duration_max": "1s"}, [ORDER]),
        ({"query.searchDepth": 2}, [NAMELESS, ODD]),
        ({"query.num_traces": 1}, [NAMELESS]),
    ]:
        spans = otlp_spans(get_json(stored, "/api/v3/traces", {**V3_RANGE, **parameters}))
        assert list(dict.fromkeys(each["traceId"] for each in spans)) == expected, parameters
        found = get_json(stored, "/api/v3/trace-summaries", {**V3_RANGE, **parameters})
        assert [summary["traceId"] for summary in found["summaries"]] == expected, parameters

    query = {"startTimeMin": rfc3339(0), "start_time_max": rfc3339(60), "attributes": {"error": "true"},
             "searchDepth": 5, "operationName": None}
    post = {"method": "POST", "body": json.dumps({"query": query})}
    assert len(otlp_spans(get_json(stored, "/api/v3/traces", **post))) == 3
    first, last = str(BASE + 10_000 * MS), str(BASE + 40_000 * MS)
    assert get_json(stored, "/api/v3/trace-summaries", **post) == {"summaries": [{
        "traceId": FAILED, "rootServiceName": "web", "rootOperationName": "GET /order",
        "minStartTimeUnixNano": first, "maxEndTimeUnixNano": last, "minTime": first, "maxTime": last,
        "spanCount": 3, "errorSpanCount": 1, "orphanSpanCount": 0,
        "services": [{"name": "cart", "spanCount": 1, "errorSpanCount": 0},
                     {"name": "web", "spanCount": 2, "errorSpanCount": 1}],
    }]}
    [orphan] = get_json(stored, "/api/v3/trace-summaries", {**V3_RANGE, "query.operationName": "render"})["summaries"]
    assert (orphan["rootServiceName"], orphan["rootOperationName"], orphan["orphanSpanCount"]) == ("mail", "render", 1)
    assert get_json(stored, "/api/v3/trace-summaries", {**V3_RANGE, "query.serviceName": "x"}) == {"summaries": []}


def test_monitor_tab(stored):
    # Points at 0, 60, 120 and 180 seconds. The windows of the two in the middle contain the spans.
    common = {"service": "web", "endTs": BASE_MS + 180_000, "lookback": 180_000, "step": 60_000, "ratePer": 120_000}

    def rate(spans):
        return {0: 0, 60: spans / 120, 120: spans / 120, 180: 0}

    def both(value):
        return {60: value, 120: value}

    for metric, parameters, name, expected in [
        ("calls", {}, "service_call_rate", {("web",): rate(2)}),
        ("calls", {"service": ["web", "cart", "web"], "spanKind": ["server", "client"]}, "service_call_rate",
         {("cart",): rate(3), ("web",): rate(4)}),
        ("calls", {"groupByOperation": "true", "spanKind": ["client", "producer"]}, "service_operation_call_rate",
         {("web", "call"): rate(2), ("web", "publish"): rate(1)}),
        ("calls", {"service": ODD_SERVICE}, "service_call_rate", {(ODD_SERVICE,): rate(1)}),
        ("calls", {"service": "w.b"}, "service_call_rate", {}),
        ("calls", {"endTs": 0}, "service_call_rate", {}),
        ("calls", {"endTs": 2**63 - 1}, "service_call_rate", {}),
        ("calls", {"endTs": BASE_MS + 30_000, "lookback": 1, "ratePer": 30_000}, "service_call_rate",
         {("web",): {30: 1 / 30}}),
        ("errors", {}, "service_error_rate", {("web",): both(0.5)}),
        ("errors", {"service": "cart", "groupByOperation": "1"}, "service_operation_error_rate",
         {("cart", "load"): both(0)}),
        ("latencies", {"quantile": 0.5}, "service_latencies", {("web",): both(120)}),
        ("latencies", {"quantile": 0.95, "groupByOperation": "True"}, "service_operation_latencies",
         {("web", "GET /order"): both(30_000)}),
    ]:
        family = get_json(stored, f"/api/metrics/{metric}", {**common, **parameters})
        assert (family["name"], family["type"]) == (name, "GAUGE") and "grouped by service" in family["help"]
        found = {}
        for series in family["metrics"]:
            names, values = zip(*((label["name"], label["value"]) for label in series["labels"]), strict=True)
            assert names == ("service_name", "operation")[:len(names)]
            found[values] = {point["timestamp"]: point["gaugeValue"]["doubleValue"] for point in series["metricPoints"]}
        accuracy = 0.02 if metric == "latencies" else 1e-9
        assert found == {
            labels: pytest.approx({rfc3339(second): value for second, value in points.items()}, rel=accuracy)
            for labels, points in expected.items()
        }, (metric, parameters)
    [series] = get_json(stored, "/api/metrics/calls", {"service": "web", "endTs": BASE_MS + 180_000})["metrics"]
    assert len(series["metricPoints"]) == 721


@pytest.mark.long
def test_lists_of_a_large_fleet_are_whole(stored):
    def data(path, **parameters):
        return get_json(stored, path, parameters, tenant="many")["data"]

    assert data("/api/services") == sorted([*FLEET, "gateway", "edge", LONG_NAME, "OTLPResourceNoServiceName"])
    operations = [{"name": name, "spanKind": "server"} for name in sorted(NAMES)]
    assert data("/api/operations", service="gateway") == operations
    for service in [LONG_NAME, "OTLPResourceNoServiceName"]:
        assert data(f"/api/services/{service}/operations") == [LONG_NAME]
    assert data("/api/dependencies") == [{"parent": "edge", "child": name, "callCount": 1} for name in FLEET]
    assert len(data("/api/traces", service="gateway")) == 100
    assert len(data("/api/traces", service="gateway", limit=1_500)) == len(NAMES)


def test_errors(server):
    web = {"service": "web"}
    for path, parameters, status, message in [
        ("/api/traces", {}, 400, "parameter 'service' is required"),
        ("/api/traces", {**web, "start": "yesterday"}, 400, "unable to parse param 'start'"),
        ("/api/traces", {**web, "end": "9" * 30}, 400, "unable to parse param 'end'"),
        ("/api/traces", {**web, "start": BASE_US, "end": BASE_US - 1}, 400, "'start' must not be after 'end'"),
        ("/api/traces", {**web, "lookback": "30d"}, 400, "search_range_max"),
        ("/api/traces", {**web, "limit": -1}, 400, "unable to parse param 'limit'"),
        ("/api/traces", {**web, "limit": 1_000_000}, 400, "exceeds max limit"),
        ("/api/traces", {**web, "minDuration": "20"}, 400, "unable to parse param 'minDuration'"),
        ("/api/traces", {**web, "minDuration": "2s", "maxDuration": "1s"}, 400,
         "'maxDuration' should be greater than 'minDuration'"),
        ("/api/traces", {**web, "tag": "error"}, 400, "malformed 'tag' parameter, expecting key:value"),
        ("/api/traces", {**web, "tag": ":x"}, 400, "a tag has no key"),
        ("/api/traces", {**web, "tags": "error=true"}, 400, "malformed 'tags' parameter"),
        ("/api/traces", {**web, "tags": '{"a": [1]}'}, 400, "malformed 'tags' parameter"),
        ("/api/traces", {**web, "tag": [f"key{at}:1" for at in range(51)]}, 400, "too many tags"),
        ("/api/traces", {**web, "spanKind": "sideways"}, 400, "unable to parse param 'spanKind'"),
        ("/api/traces", {"traceID": "xyz"}, 400, "hex"),
        ("/api/traces?service=%ff", {}, 400, "UTF-8"),
        (f"/api/traces/{UNKNOWN}", {}, 404, "trace not found"),
        ("/api/traces/0", {}, 404, "trace not found"),
        ("/api/traces/xyz", {}, 400, "hex"),
        (f"/api/traces/{ORDER}0", {}, 400, "trace"),
        ("/api/traces/%ff", {}, 400, "UTF-8"),
        (f"/api/traces/{ORDER}", {"start": "x"}, 400, "unable to parse param 'start'"),
        ("/api/operations", {}, 400, "parameter 'service' is required"),
        ("/api/services/web", {}, 404, "no such path"),
        ("/api/search", {}, 404, "no such path"),
        ("/api/dependencies", {"endTs": "now"}, 400, "unable to parse param 'endTs'"),
        ("/api/dependencies", {"lookback": "-1"}, 400, "unable to parse param 'lookback'"),
        ("/api/metrics/calls", {}, 400, "parameter 'service' is required"),
        ("/api/metrics/calls", {**web, "step": 1}, 400, "use a step of at least 328"),
        ("/api/metrics/calls", {**web, "ratePer": 2**60}, 400, "the query is too large"),
        ("/api/metrics/errors", {**web, "groupByOperation": "yes"}, 400, "unable to parse param 'groupByOperation'"),
        ("/api/metrics/latencies", web, 400, "parameter 'quantile' is required"),
        ("/api/metrics/latencies", {**web, "quantile": "NaN"}, 400, "unable to parse param 'quantile'"),
        ("/api/v3/operations", {}, 400, "parameter 'service' is required"),
        ("/api/v3/traces", {}, 400, "parameter 'query.startTimeMin' is required"),
        ("/api/v3/traces", {**V3_RANGE, "query.serviceName": "nobody"}, 404, "No traces found"),
        ("/api/v3/traces", {**V3_RANGE, "query.startTimeMax": rfc3339(0)}, 400, "must be before"),
        ("/api/v3/traces", {**V3_RANGE, "query.filter": "{}"}, 400, "not supported"),
        ("/api/v3/trace-summaries", {**V3_RANGE, "query.attributes": "a"}, 400, "malformed 'query.attributes'"),
        (f"/api/v3/traces/{UNKNOWN}", {}, 404, "trace not found"),
        (f"/api/v3/traces/{ORDER}", {"endTime": "soon"}, 400, "unable to parse param 'endTime'"),
        ("/api/v3/dependencies", {"startTime": rfc3339(0)}, 400, "parameter 'endTime' is required"),
        ("/api/v3/other", {}, 404, "no such path"),
    ]:
        answer = get(server, path, parameters)
        assert (answer.status, answer.headers["Content-Type"]) == (status, "application/json"), (path, answer)
        if path.startswith("/api/v3/"):
            text = answer.json()["error"]["message"]
            assert answer.json() == {"error": {"httpCode": status, "message": text}}
        else:
            text = answer.json()["errors"][0]["msg"]
            assert answer.json() == envelope(None, errors=[{"code": status, "msg": text}])
        assert message in text, (path, parameters)
    for method, path, body, status in [
        ("POST", f"/api/archive/{ORDER}", None, 501),
        ("POST", "/api/v3/traces", "{", 400),
        ("POST", "/api/v3/traces", " " * (129 << 10), 413),
        ("DELETE", f"/api/traces/{ORDER}", None, 405),
    ]:
        assert get(server, path, method=method, body=body).status == status, (method, path)


def test_tenants_and_their_limits(server):
    assert get(server, "/api/services", tenant=None).status == 401
    assert get_json(server, "/api/services", tenant="nobody") == envelope([])
    assert get(server, f"/api/traces/{FAILED}", tenant="many").status == 404
    assert {"web", "gateway"} < set(get_json(server, "/api/services", tenant="shop|many")["data"])

    send(server, "small", SHOP)
    limit(server, "small", "--search-range-max", "3h", "--metrics-range-max", "3h", "--series-max", "1")
    eventually(lambda: get(server, "/api/traces", {"service": "web", "lookback": "4h"}, "small").status == 400)
    # A request that names no range gets the longest that is allowed.
    assert len(get_json(server, "/api/traces", {"service": "web"}, tenant="small")["data"]) == 3
    assert len(get_json(server, "/api/dependencies", tenant="small")["data"]) == 2
    for path, parameters, name in [
        ("/api/dependencies", {"lookback": 14_400_000}, "metrics_range_max"),
        ("/api/metrics/calls", {"service": ["web", "cart"], "lookback": 7_200_000}, "series_max"),
    ]:
        answer = get(server, path, parameters, "small")
        assert answer.status == 400 and name in answer.text, answer
        assert server.metric(f'clew_querier_limited_queries_total{{limit="{name}",tenant="small"}}') == 1
    assert server.metric('clew_querier_requests_total{code="401",route="jaeger_services"}') == 1


def test_services_are_listed_whatever_their_clocks_say(server):
    spans = [span(ORDER, 1, "ahead", "a", SERVER, 3 * 3_600), span(FAILED, 1, "behind", "b", SERVER, -10**8)]
    send(server, "clocks", spans)
    assert get_json(server, "/api/services", tenant="clocks")["data"] == ["ahead", "behind"]


def test_a_trace_that_is_too_large_says_so(server):
    spans = [span(ORDER, at, "web", "call", CLIENT, 1, tags={"text": "x" * 1_000}) for at in range(1, 101)]
    send(server, "large", spans)
    for path, parameters in [(f"/api/traces/{ORDER}", {}), ("/api/traces", {"service": "web"})]:
        answer = get(server, path, parameters, "large")
        [trace], [error] = answer.json()["data"], answer.json()["errors"]
        assert 0 < len(trace["spans"]) < 100 and "too large" in trace["warnings"][0]
        assert "exceeds max size" in error["msg"] and "exceeds max size" in answer.headers["X-Clew-Partial"]


def test_pages_redirect_to_clews_ui(server):
    for path, page in [
        (f"/trace/{ORDER.upper()}", f"trace/{ORDER}"),
        ("/trace/abc/?uiFind=00000000000000ff", f"trace/{SHORT}?span=00000000000000ff"),
        ("/trace/abc?uiFind=%0d%0aerror", f"trace/{SHORT}"),
        (f"/trace/abc...{ORDER}", f"compare/{SHORT}/{ORDER}"),
        ("/", ""),
        ("/search?service=web", "search"),
        ("/dependencies", "map"),
    ]:
        answer = get(server, path, tenant=None)
        assert (answer.status, answer.headers["Location"]) == (307, f"//127.0.0.1:{server.http_port}/#/{page}")
    assert get(server, "/trace/xyz").status == 400
    assert "jaeger.ui_dir" in get(server, "/static/index.js").text


def test_jaegers_ui_is_served_from_a_directory(clew, tmp_path):
    ui, secret = tmp_path / "ui", tmp_path / "secret.txt"
    (ui / "static").mkdir(parents=True)
    secret.write_text("secret")
    refused = run_clew("serve", "--data-dir", str(tmp_path / "data"), *(
        f"--set={key}=127.0.0.1:0" for key in ["http_addr", "rpc_addr", "otlp_grpc_addr", "otlp_http_addr",
                                               "jaeger.grpc_addr", "jaeger.thrift_http_addr", "jaeger.query_addr"]
    ), "--set=jaeger.enabled=true", f"--set=jaeger.ui_dir={ui}")
    assert refused.returncode != 0 and "jaeger.ui_dir" in refused.stderr and "has no index.html" in refused.stderr

    names = ["CONFIG", "VERSION", "STORAGE_CAPABILITIES", "BACKEND_CAPABILITIES"]
    (ui / "index.html").write_text("".join(f"const JAEGER_{name} = DEFAULT_{name};\n" for name in names))
    (ui / "ui-config.json").write_text('{"menu": [{"label": "</script>"}]}', encoding="utf-8-sig")
    (ui / "static" / "app 1.js").write_text("run()")
    (ui / ".env").write_text("secret")
    (ui / "static" / "outside.txt").symlink_to(secret)
    (ui / "static" / "inside.js").symlink_to("app 1.js")
    (ui / "static" / "loop").symlink_to(ui)
    server = start(clew, f"jaeger.ui_dir={ui}")

    page = get(server, "/")
    assert page.headers["Content-Type"] == "text/html; charset=utf-8" and "</script>" not in page.text
    config, version, *capabilities = (json.loads(line.partition(" = ")[2][:-1]) for line in page.text.splitlines())
    assert config == {"menu": [{"label": "</script>"}], "monitor": {"menuEnabled": True}}
    assert version["gitVersion"].startswith("Clew ")
    assert [(each["metricsStorage"], each["archiveStorage"]) for each in capabilities] == [(True, False)] * 2
    for path in ["/static/app%201.js", "/static/inside.js"]:
        script = get(server, path)
        assert (script.text, script.headers["Content-Type"]) == ("run()", "text/javascript; charset=utf-8")
    for path in ["/index.html", f"/trace/{ORDER}", "/search?service=web", "/.env", "/../secret.txt", f"/{secret}"]:
        assert get(server, path).text == page.text, path
    for path in ["/static/none.js", "/static/outside.txt", "/static/../../secret.txt", "/static/..%2f..%2fsecret.txt",
                 "/static/", "/api/none"]:
        assert get(server, path).status == 404, path
