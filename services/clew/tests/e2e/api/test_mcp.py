"""The MCP server, through the official client."""

import base64
import functools
import json
import random
import time
from datetime import UTC, datetime

import pytest
from mcp import MCPError

from assistant import Assistant, next_offset
from cluster import wait_until
from demo_data import DEMO_CAUSES, load_demo
from harness import http
from otlp_json import key_values
from tokens import bearer, new_token

SERVICES = 1_000
LARGE, HUGE, NORMAL, SLOW = (f"{number:032x}" for number in (0xA1, 0xA2, 0xA3, 0xA4))
RANDOM = random.Random(1)
HUGE_VALUES = {
    "chinese": "".join(chr(RANDOM.randrange(0x4E00, 0x9FA5)) for _ in range(6_000)),
    "emoji": "🧵\u0001\"" * 2_000,
    "base64": base64.b64encode(RANDOM.randbytes(15_000)).decode(),
}
TOOLS = {
    "diagnose", "error_groups", "changes", "service_health", "dependencies", "search_traces", "metrics",
    "attribute_names", "attribute_values", "trace_outline", "span_details", "compare_traces", "usage", "incidents",
    "operation_tree", "documents", "llm_usage",
}


@functools.cache
def start_nanos():
    """A recent whole minute. It is taken on first use, because tests may run long after they are collected."""
    return (int(time.time()) // 60 - 5) * 60 * 10**9


def span(trace, number, service, name, parent=0, start=0, millis=1, kind=2, error=None, values=None):
    begin = start_nanos() + start * 10**6
    return service, {
        "traceId": trace, "spanId": f"{number:016x}", "parentSpanId": f"{parent:016x}" if parent else "",
        "name": name, "kind": kind, "startTimeUnixNano": begin, "endTimeUnixNano": begin + millis * 10**6,
        "status": {"code": 2, "message": error} if error else {}, "attributes": key_values(values or {}),
    }


def fleet():
    for number in range(SERVICES):
        trace = f"{0x1000 + number:032x}"
        yield span(trace, 1, "gateway", "call", millis=12, kind=3)
        error = "坏了" * 300 if number % 2 else None
        yield span(trace, 2, f"服务-{number:03}", "GET", parent=1, millis=10, error=error)
    yield span(LARGE, 1, "batch", "job", millis=20_000, kind=1)
    for number in range(2, 10_001):
        yield span(LARGE, number, "batch", f"step {number % 7}", parent=1 if number <= 100 else 2 + number % 99,
                   start=number, millis=30_000 if number == 7_777 else 1, kind=1,
                   error="disk full" if number == 9_000 else None)
    many = {f"key.{number}": "值" * 50 for number in range(100)}
    yield span(HUGE, 1, "odd", "名" * 5_000, values={**HUGE_VALUES, **many, "password": "hunter2"})
    for trace, millis, queries in ((NORMAL, 10, 1), (SLOW, 510, 4)):
        yield span(trace, 1, "shop", "GET /", millis=millis + 20)
        yield span(trace, 2, "shop", "render", parent=1, millis=millis, kind=1, values={"cached": str(millis == 10)})
        for number in range(queries):
            yield span(trace, 3 + number, "shop", "SELECT", parent=1, start=millis + number, kind=1)


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    return tmp_path_factory.mktemp("mcp") / "access.yaml"


@pytest.fixture(scope="module")
def tokens(file):
    return {name: bearer(new_token(file, name, *options.split())) for name, options in {
        "demo": "--rights read --tenants demo",
        "fleet": "--rights read --tenants fleet",
        "writer": "--rights write,operate --tenants *",
    }.items()}


@pytest.fixture(scope="module")
def server(clew_of_module, tokens, file):
    return clew_of_module("multitenancy_enabled=true", f"access.file={file}", "querier.http_api_prefix=/tempo",
                          "querier.leader_wait=25s", "distributor.redaction.rules=[drop password]",
                          "querier.query.search_range_max=24h")


@pytest.fixture(scope="module")
def assistant(server, tokens):
    by_service = {}
    for service, each in fleet():
        by_service.setdefault(service, []).append(each)
    body = {"resourceSpans": [
        {"resource": {"attributes": key_values({"service.name": service})}, "scopeSpans": [{"spans": spans}]}
        for service, spans in by_service.items()
    ]}
    headers = {**tokens["writer"], "X-Scope-OrgID": "fleet", "Content-Type": "application/json"}
    answer = http("POST", server.otlp_http, json.dumps(body).encode(), headers)
    assert answer.status == 200 and "rejected" not in answer.text, answer
    slo = json.dumps({"service": "服务-001", "target": 99}).encode()
    assert http("PUT", server.url + "/tempo/api/slos/up", slo, headers).status == 200
    assistant = Assistant(server, tokens["fleet"])
    wait_until(lambda: assistant.call("trace_outline", trace_id=LARGE)["span_count"] == 10_000, "spans are indexed")
    return assistant


@pytest.mark.parametrize("mode", ["auto", "legacy"])
def test_tools_are_read_only_and_have_flat_schemas(server, tokens, mode):
    tools = Assistant(server, tokens["demo"], mode).run(lambda client: client.list_tools()).tools
    assert {tool.name for tool in tools} == TOOLS
    for tool in tools:
        assert tool.annotations.read_only_hint
        for schema in tool.input_schema["properties"].values():
            assert schema["type"] in ("string", "integer", "boolean") and schema["description"]


@pytest.mark.long
def test_three_calls_lead_to_the_failing_span_of_the_demo(clew):
    server = clew("querier.leader_wait=25s")
    end = load_demo(server)
    assistant = Assistant(server, {}, prefix="")

    causes = assistant.call("diagnose", end=end)["causes"]
    assert {(cause["kind"], cause["service"]) for cause in causes} == DEMO_CAUSES
    (examples,) = [cause["examples"] for cause in causes if cause["kind"] == "error"]
    trace_id = examples["bad"]["trace_id"]
    origin = assistant.call("trace_outline", trace_id=trace_id)["failure_origins"][0]
    failed = assistant.call("span_details", trace_id=trace_id, span_id=origin["span_id"])
    assert (failed["service"], failed["status"]) == ("payments", "error")
    assert {"event.0.exception.type": "java.lang.NullPointerException"} in failed["events"]
    assert failed["link"] == f"{server.url}/#/trace/{trace_id:0>32}?span={origin['span_id']}"

    group = assistant.call("error_groups", end=end)["groups"][0]
    assert (group["service"], group["trend"]) == ("payments", "new")
    (release,) = assistant.call("changes", end=end)["releases"]
    assert (release["service"], release["version"], release["verdict"]) == ("catalog", "2.3.0", "slower")


def test_pages_list_each_of_many_services_once(assistant):
    services = list(assistant.pages("service_health", "services"))
    names = [f"服务-{number:03}" for number in range(SERVICES)]
    assert sorted(row["service"] for row in services) == ["batch", "gateway", "odd", "shop", *names]
    assert [row["errors"] for row in services] == [1] * (SERVICES // 2 + 1) + [0] * (SERVICES // 2 + 3)
    without_requests = {row["service"]: row["spans"] for row in services if "spans" in row}
    assert without_requests == {"batch": 10_000, "gateway": SERVICES}

    health = assistant.call("service_health", service="服务-001")
    (operation,) = health["operations"]
    assert operation.pop("p99_ms") < 17
    assert operation == {"operation": "GET", "requests": 1, "errors": 1, "error_rate": 1, "mean_ms": 10}
    assert [slo["name"] for slo in health["slos"]] == ["up"]
    assert assistant.call("dependencies", service="服务-001")["dependencies"] == [
        {"caller": "gateway", "callee": "服务-001", "calls": 1, "failed": 1, "mean_ms": 12},
    ]


@pytest.mark.parametrize(("tool", "arguments", "name", "total"), [
    ("error_groups", {}, "groups", SERVICES // 2 + 1),
    ("dependencies", {"service": "gateway"}, "dependencies", SERVICES),
    ("attribute_values", {"attribute": "service.name", "contains": "服务"}, "values", SERVICES),
    ("metrics", {"query": "{} | count_over_time() by (resource.service.name)"}, "series", SERVICES + 4),
    ("metrics", {"query": "{} | rate() by (resource.service.name)", "step": "30s"}, "series", SERVICES + 4),
    ("search_traces", {"errors_only": True, "limit": 500}, "traces", "an unknown number"),
    ("trace_outline", {"trace_id": LARGE, "depth": 9}, "spans", 10_000),
    ("span_details", {"trace_id": HUGE, "span_id": "1"}, "attributes", 103),
])
def test_long_lists_say_what_is_left_out(assistant, tool, arguments, name, total):
    result = assistant.call(tool, **arguments)
    shown = len(result[name])
    note = f"{name}: 1 to {shown} of {total}. For more, repeat the call with offset={shown}."
    assert shown > 1 and any(each.startswith(note) for each in result["notes"]), result["notes"]
    assert "tenant=fleet" in result["link"]


def test_the_outline_of_a_large_trace_has_what_matters(assistant):
    outline = assistant.call("trace_outline", trace_id=LARGE)
    assert [(row["span_id"], row["message"]) for row in outline["failure_origins"]] == [(f"{9_000:016x}", "disk full")]
    assert [(int(row["span_id"], 16), row["self_ms"]) for row in outline["most_self_time"][:2]] == [
        (7_777, 30_000), (1, 20_000 - 99),
    ]
    spans = list(assistant.pages("trace_outline", "spans", trace_id=LARGE))
    assert len(spans) + sum(row.get("hidden_below", 0) for row in spans) == 10_000
    assert assistant.call("trace_outline", trace_id=LARGE, span_id="2")["subtree_span_count"] == 101
    assert len(assistant.call("trace_outline", trace_id=LARGE, errors_only=True)["spans"]) == 1
    added = assistant.call("compare_traces", trace_id=LARGE, baseline_trace_id=HUGE)["added"]
    assert sum(row["count"] for row in added if row["name"].startswith("step")) == 9_999


@pytest.mark.parametrize("name", HUGE_VALUES)
def test_a_huge_value_can_be_read_in_parts(assistant, name):
    text, offset = "", 0
    while offset is not None:
        part = assistant.call("span_details", trace_id=HUGE, span_id="1", attribute=name, offset=offset)
        text, offset = text + part["text"], next_offset(part.get("notes", []))
    assert text == HUGE_VALUES[name]


def test_a_comparison_begins_with_the_span_that_took_the_time(assistant):
    result = assistant.call("compare_traces", trace_id=SLOW, baseline_trace_id=NORMAL)
    assert [(row["name"], row["self_ms"], row["attributes"]) for row in result["changed"]] == [
        ("render", [10, 510], {"cached": ["True", "False"]}),
    ]
    assert [(row["name"], row["count"]) for row in result["added"]] == [("SELECT", 3)]


def test_filters_and_queries_find_the_same(assistant):
    def found(**arguments):
        return [row["trace_id"].zfill(32) for row in assistant.pages("search_traces", "traces", **arguments)]

    assert found(service="shop", operation="render", min_duration="0.5s") == [SLOW]
    assert found(q='span.cached = "False"') == [SLOW]
    assert found(text="disk full") == [LARGE]
    assert found(serviceName="shop", sort="Slowest", limit="1") == [SLOW, NORMAL]
    assert assistant.call("attribute_names", contains="CACHE")["names"] == ["span.cached"]
    count = '{ name = "SELECT" } | count_over_time()'
    assert [row["value"] for row in assistant.call("metrics", query=count)["series"]] == [5]
    (series,) = assistant.call("metrics", query=count, step="5m")["series"]
    assert sum(series["values"]) == 5
    for tool in ("diagnose", "error_groups", "changes", "service_health", "dependencies", "search_traces"):
        assert "most similar are: shop," in " ".join(assistant.call(tool, service="Shops")["notes"]), tool


def test_times_are_understood_in_many_forms(assistant):
    def start(text):
        return datetime.fromisoformat(assistant.call("search_traces", service="shop", start=text)["start"]).timestamp()

    then = int(time.time()) - 900
    for text in (then, str(then), then * 1000, then + 0.5, datetime.fromtimestamp(then, UTC).isoformat()):
        assert start(text) == then, text
    for text in ("15m", "now-15m", "-900s", "15 minutes ago", "last 15 min"):
        before = int(time.time())
        assert before <= start(text) + 900 <= time.time(), text


@pytest.mark.parametrize(("tool", "arguments", "advice"), [
    ("diagnose", {"start": "15"}, "such as 15m"),
    ("diagnose", {"start": "5m", "end": "1h"}, "must be before end"),
    ("diagnose", {"about": "money"}, "latency, errors, traffic"),
    ("diagnose", {"服" * 20_000: 1}, "it takes service, query"),
    ("search_traces", {"query": "{ name = "}, "line 1"),
    ("search_traces", {"query": "{}", "service": "shop"}, 'resource.service.name = "shop"'),
    ("search_traces", {"start": "2d"}, "search_range_max"),
    ("search_traces", {"min_duration": 500}, "use a unit"),
    ("search_traces", {"service": ["a", "b"]}, "a single value"),
    ("metrics", {"query": "{}"}, "count_over_time()"),
    ("metrics", {"query": "{} | rate()", "step": "1s"}, "at least 30s"),
    ("attribute_values", {"attribute": "name", "query": "{ a = "}, "invalid query"),
    ("trace_outline", {}, "trace_id is required"),
    ("trace_outline", {"trace_id": "xyz"}, "hex digits"),
    ("span_details", {"trace_id": SLOW, "span_id": "ff"}, "trace_outline lists"),
])
def test_errors_say_how_to_correct_the_call(assistant, tool, arguments, advice):
    assert advice in assistant.error(tool, **arguments)


def test_an_unknown_tool_is_answered_with_the_known_ones(assistant):
    async def call(client):
        with pytest.raises(MCPError, match="diagnose, incidents, error_groups"):
            await client.call_tool("delete_traces", {})
    assistant.run(call)


def post(server, headers, tool="service_health", **arguments):
    """A call without a handshake, as it reaches a querier that has not seen the client before."""
    body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
    headers = {"Content-Type": "application/json", **headers}
    return http("POST", server.url + "/tempo/api/mcp", json.dumps(body).encode(), headers)


def test_tools_have_the_permissions_and_the_tenant_of_the_caller(server, tokens, assistant):
    assert post(server, {}).status == 401
    assert post(server, {**tokens["writer"], "X-Scope-OrgID": "fleet"}).status == 403
    assert post(server, {**tokens["demo"], "X-Scope-OrgID": "fleet"}).status == 403
    other = Assistant(server, tokens["demo"])
    assert other.call("service_health")["services"] == other.call("search_traces")["traces"] == []
    assert "not found" in other.error("trace_outline", trace_id=SLOW)
    assert "has none of this name" in assistant.error("span_details", trace_id=HUGE, span_id="1", attribute="password")


@pytest.mark.parametrize(("headers", "ui"), [
    ({"Host": "clew.example"}, "http://clew.example/tempo/#/"),
    ({"Host": "clew.example:443", "X-Forwarded-Proto": "https"},
     "https://clew.example:443/tempo/#/"),
    ({"X-Forwarded-Host": "o11y.example, inner", "X-Forwarded-Prefix": "/clew/"},
     "http://o11y.example/clew/tempo/#/"),
    ({"Host": "clew.example", "Origin": "http://other.example"}, None),
    ({"Host": "clew.example", "Origin": "http://clew.example:8080"}, None),
    ({"Origin": "null"}, None),
])
def test_any_host_name_works_but_no_other_origin(server, tokens, headers, ui):
    answer = post(server, {**tokens["demo"], **headers})
    assert answer.status == (200 if ui else 403), answer
    if ui:
        assert "Mcp-Session-Id" not in answer.headers
        assert json.loads(answer.json()["result"]["content"][0]["text"])["link"].startswith(ui)
