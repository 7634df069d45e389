"""The responses of routes, MCP tools and commands for fixed data. CLEW_UPDATE_GOLDEN=1 records them again."""

import json
import os
import re
import time
from urllib.parse import urlencode

import pytest

from cluster import wait_until
from harness import http, run_clew
from otlp_json import key_values
from repository import TESTS

GOLDEN = TESTS / "golden"

ONSET = 1_767_232_800  # 2026-01-01T02:00:00Z
RANGE = {"start": ONSET - 300, "end": ONSET + 300}
PERIODS = {**RANGE, "baseline_start": ONSET - 1200, "baseline_end": ONSET - 300}
# The server's clock. No edge of an SLO's window passes the data for hours.
NOW = ONSET + 8 * 3600

# The values that depend on the process, on the clock, or on the size of blocks. Only their types count.
VOLATILE = {
    "addr", "addresses", "applied_index", "bucket", "bytes", "cluster", "disk", "feature_level", "feature_levels",
    "inspectedBytes", "lag", "last_index", "leader", "micros", "node", "readBytes", "reads", "replica",
    "requestedUnixNano", "revision", "term", "voters", "watermark",
}
# These can also be null or empty, depending on heartbeats and caches.
IGNORED = {"bucket_ahead_seconds", "clock_ahead_seconds", "metrics", "silent_ms"}


def trace_id(number):
    return f"{number * 0x9E3779B97F4A7C15F39CC0605CEDC835 % 2**128:032x}"


NORMAL, SLOW, FAILED = trace_id(601), trace_id(1203), trace_id(1204)


def request(number):
    """One a second. From the onset, a new version of `cart` is slow, calls `tax`, and fails for some users."""
    start = ONSET - 1201 + number
    is_new = start >= ONSET
    fails = is_new and number % 4 == 0
    millis = (400 if is_new else 20) + number % 7

    def span(service, depth, name, kind, values, **fields):
        begin = start * 10**9 + depth * 1_250_000
        resource = {"service.name": service, "service.version": "2.0" if is_new and service == "cart" else "1.0"}
        return {"resource": {"attributes": key_values(resource)}, "scopeSpans": [{"spans": [{
            "traceId": trace_id(number), "spanId": f"{depth + 1:016x}", "name": name, "kind": kind,
            "parentSpanId": f"{depth:016x}" if depth else "", "attributes": key_values(values),
            "startTimeUnixNano": str(begin),
            "endTimeUnixNano": str(begin + ((millis if depth < 3 else 14) - 3 * depth) * 10**6),
            "status": {"code": 2} if fails and depth < 3 else {}, **fields,
        }]}]}

    exception = {"exception.type": "LockError", "exception.message": f"cart {number} is locked"}
    event = {"name": "exception", "timeUnixNano": str(start * 10**9 + 5_000_001), "attributes": key_values(exception)}
    spans = [
        span("shop", 0, "POST /cart", 2, {"items": number % 3, "ratio": 0.5, "guest": number % 4 == 0}),
        span("shop", 1, "add", 3, {} if is_new else {"cached": True}),
        span("cart", 2, "add", 2, {}, events=[event] if fails else []),
    ]
    return spans + [span("cart", 3, "rate", 3, {}), span("tax", 4, "rate", 2, {})] * is_new


def export(numbers):
    return {"resourceSpans": [spans for number in numbers for spans in request(number)]}


def send(server, method, path, parameters=(), body=None, tenant="shop"):
    headers = {"Content-Type": "application/json", "X-Scope-OrgID": tenant}
    body = None if body is None else json.dumps(body).encode()
    return http(method, f"{server.url}{path}?{urlencode(parameters)}", body, headers)


@pytest.fixture(scope="module")
def server(clew_of_module):
    server = clew_of_module("multitenancy_enabled=true", roles=["distributor", "ingester", "metastore", "querier"],
                            env={"FAILPOINTS": f"clock::ahead=return({NOW - int(time.time())})"})
    assert send(server, "POST", "/api/import", body=export(range(1, 1501))).status == 200
    server.flush()
    assert send(server, "PUT", "/api/slos/orders", body={"service": "shop", "target": 90}).status == 200
    wait_until(lambda: [slo["total"] for slo in send(server, "GET", "/api/slos").json()["slos"]] == [1500], "the SLO")
    return server


def mask(value, volatile=VOLATILE, is_masked=False):
    if isinstance(value, dict):
        return {key: "…" if key in IGNORED else mask(each, volatile, is_masked or key in volatile)
                for key, each in value.items()}
    if isinstance(value, list):
        return [mask(each, volatile, is_masked) for each in value]
    return f"<{type(value).__name__}>" if is_masked else value


def render(value, indent=""):
    """JSON with short values on one line. As text, 1 differs from 1.0, and the order of fields counts."""
    line, inner = json.dumps(value, ensure_ascii=False), indent + " "
    if isinstance(value, dict) and len(line) > 200:
        return "{\n" + ",\n".join(f'{inner}"{key}": {render(each, inner)}' for key, each in value.items()) + "}"
    if isinstance(value, list) and len(line) > 200:
        return "[\n" + ",\n".join(inner + render(each, inner) for each in value) + "]"
    return line


def exchange(server, method, path, parameters=(), body=None, tenant="shop", volatile=VOLATILE):
    answer = send(server, method, path, parameters, body, tenant)
    is_json = answer.headers.get_content_type() == "application/json"
    shown = render(mask(answer.json(), volatile)) if is_json else answer.text
    return f"{method} {path} {json.dumps(dict(parameters))}: {answer.status}\n{shown}"


def compare(server, name, entries):
    text = "".join(f"> {entry.rstrip()}\n\n" for entry in entries).replace(server.url, "URL")
    text, file = re.sub(" +\n", "\n", text), GOLDEN / f"{name}.txt"
    if os.environ.get("CLEW_UPDATE_GOLDEN"):
        file.write_text(text)
    assert text == file.read_text()


def test_queries(server):
    quiet = {"start": ONSET - 7200, "end": ONSET - 6900}
    reads = [
        ("/api/errors", PERIODS),
        ("/api/errors", quiet),
        ("/api/errors", {"limit": 0}),
        ("/api/changes", PERIODS),
        ("/api/diagnose", PERIODS),
        ("/api/diagnose", {**PERIODS, "about": "latency", "quantile": 0.5}),
        ("/api/diagnose", {**PERIODS, "about": "traffic"}),
        ("/api/diagnose", quiet),
        ("/api/diagnose", {"about": "money"}),
        ("/api/slos", {}),
        (f"/api/v2/traces/{FAILED}/outline", {"limit": 4}),
        ("/api/search", {**RANGE, "q": "{ span.guest } | select(span.ratio)", "limit": 1, "explain": "true"}),
        ("/api/search/tags", RANGE),
        ("/api/v2/search/tags", {**RANGE, "scope": "span"}),
        ("/api/search/tag/items/values", RANGE),
        ("/api/v2/search/tag/span.items/values", RANGE),
        ("/api/metrics/query", {**RANGE, "q": "{} | count_over_time() by (status)"}),
        ("/api/metrics/query_range", {**RANGE, "q": "{} | rate() with (exemplars=false)", "step": "5m"}),
    ]
    diffs = [{"base": {"traceId": a}, "compare": {"traceId": b}} for a, b in [(NORMAL, FAILED), (SLOW, NORMAL)]]
    compare(server, "queries", [*(exchange(server, "GET", *read) for read in reads),
                                *(exchange(server, "POST", "/api/v2/traces/diff", body=diff) for diff in diffs)])


def test_status(server):
    volatile = VOLATILE | {"version", "branch", "buildDate", "uncounted_seconds", "capacity"}
    # The metastore learns of a new replica from the next heartbeat of its node.
    wait_until(lambda: send(server, "GET", "/status/cluster").json()["shards"][0]["healthy"], "a healthy shard")
    entries = [exchange(server, "GET", path, volatile=volatile)
               for path in ["/api/session", "/api/status/buildinfo", "/status"]]
    cluster = send(server, "GET", "/status/cluster").json()
    cluster["shards"] = cluster["shards"][:1]
    (shop,) = (each for each in send(server, "GET", "/status/tenants").json() if each["tenant"] == "shop")
    compare(server, "status", [*entries, f"/status/cluster\n{render(mask(cluster, volatile))}",
                               f"/status/tenants\n{render(mask(shop))}"])


def test_writes(server):
    requests = [
        ("POST", "/api/import", {}, [export([1, 1204]), {"a": 1}]),
        ("PUT", "/api/slos/fast", {}, {"service": "shop", "faster_than": "500ms", "target": 0.995}),
        ("DELETE", "/api/slos/fast"),
        ("PUT", "/api/sampling", {}, {"rules": ["keep some after 6h", "keep all when { true }"],
                                      "bytes_per_day": 2**30}),
        ("PUT", "/api/sampling", {}, {"rules": [], "bytes_per_day": "much"}),
        ("PUT", "/api/sampling", {}, {"rules": []}),
        ("DELETE", "/api/sampling"),
        ("POST", "/api/deletions", {"series": "rate", "withTraces": "true", "dryRun": "true"}),
        ("POST", "/api/deletions", {"traceID": FAILED}),
        ("GET", "/api/deletions"),
        ("DELETE", "/api/tenant", {"name": "scratch"}),
    ]
    volatile = VOLATILE | {"done", "doneUnixNano", "id"}
    entries = [exchange(server, *each, tenant="scratch", volatile=volatile) for each in requests]
    # The ID of a deletion is its place in the log of the metastore.
    compare(server, "writes", [re.sub(r'"deletions": \[\d+]', '"deletions": ["<int>"]', entry) for entry in entries])


def call_tool(server, name, arguments):
    body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}
    result = send(server, "POST", "/api/mcp", body=body).json()["result"]
    return result["content"][0]["text"], result["isError"]


def test_mcp_tools(server):
    def call(name, arguments):
        text, is_error = call_tool(server, name, arguments)
        return f"{name} {json.dumps(arguments)}\n{text if is_error else render(json.loads(text))}"

    compare(server, "mcp", [
        call("diagnose", PERIODS),
        call("diagnose", {**PERIODS, "query": "{} | rate()"}),
        call("error_groups", PERIODS),
        call("error_groups", {**PERIODS, "service": "carts"}),
        call("changes", PERIODS),
        call("service_health", RANGE),
        call("service_health", {**RANGE, "service": "cart"}),
        call("dependencies", RANGE),
        call("search_traces", {**RANGE, "service": "cart", "errors_only": True, "limit": 1}),
        call("search_traces", {**RANGE, "query": "{ span.guest } | by(span.items) | select(span.ratio)", "limit": 1}),
        call("metrics", {**RANGE, "query": "{} | count_over_time() by (span.items)"}),
        call("metrics", {**RANGE, "query": "{ status = error } | avg_over_time(duration) by (name)", "step": "2m"}),
        call("attribute_names", {**RANGE, "contains": "."}),
        call("attribute_values", {**RANGE, "attribute": "items"}),
        call("trace_outline", {"trace_id": FAILED}),
        call("span_details", {"trace_id": FAILED, "span_id": "3"}),
        call("compare_traces", {"trace_id": FAILED, "baseline_trace_id": NORMAL}),
    ])


def test_commands(server):
    def run(*arguments, **options):
        arguments += tuple(f"--{name.replace('_', '-')}={value}" for name, value in options.items())
        done = run_clew(*arguments, "--url", server.url, "--tenant", "shop")
        return f"clew {' '.join(arguments)}: {done.returncode}\n{done.stdout or done.stderr}"

    compare(server, "commands", [
        run("errors", **PERIODS),
        run("changes", **PERIODS),
        run("diagnose", **PERIODS),
        run("search", "{ status = error } | select(span.items)", limit=2, **RANGE),
        run("trace", FAILED),
        run("metrics", "{} | count_over_time() by (status)", **RANGE),
        run("metrics", "{} | rate()", step="5m", **RANGE),
        run("slo", "check", "orders"),
        run("delete", "--dry-run", trace_id=FAILED),
    ])


def test_a_tool_accepts_a_range_as_long_as_the_limit(server):
    assert json.loads(call_tool(server, "error_groups", {"start": "31d"})[0])["total"] == 75
    assert "more than 31 days" in call_tool(server, "error_groups", {"start": "31d1s"})[0]
