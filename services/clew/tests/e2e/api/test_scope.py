"""Every route, command and MCP tool takes `environment` and `namespace`, and uses the weights of senders."""

import json
import re
import urllib.parse
import uuid
from collections.abc import Callable
from typing import Any

import pytest

from harness import Clew, run_clew
from json_requests import send
from ledger import CLIENT
from repository import TESTS
from scoped_services import REQUESTS, SERVICES, markers_in, send_services
from service_hour import Hour

Scope = dict[str, str]
BY_NAME = "{} | count_over_time() by (name)"
ROUTES: dict[str, dict[str, Any]] = {
    "/api/changes": {}, "/api/diagnose": {}, "/api/errors": {}, "/api/service-graph": {}, "/api/slos": {},
    "/api/service-health": {"service": "api"}, "/api/export": {"q": "{ status = error }"},
    "/api/search": {"q": "{} > {}", "limit": 100}, "/api/metrics/query": {"q": BY_NAME},
    "/api/metrics/query_range": {"q": BY_NAME}, "/api/search/tags": {}, "/api/v2/search/tags": {},
    "/api/search/tag/{*rest}": {}, "/api/v2/search/tag/{*rest}": {}, "/api/usage": {},
    "/api/operation-tree": {"service": "api"},
}
TESTED_APART = {"/api/deletions", "/api/mcp", "/api/scopes", "/api/search/translate", "/api/service-history",
                "/api/incidents", "/api/alert-rule-preview", "/api/markers", "/api/release-check",
                "/api/llm-usage"}
# These are about one trace, incident or document, a whole tenant or the server.
UNSCOPED_ROUTES = (r"/api/(echo|import|mutes.*|openapi.yaml|pins.*|receivers.*|sampling.*|session|slo-preview|tenant"
                   r"|alert-rules.*|documents|login.*|(boards|failure-rules|incidents|markers|slos|status|.*traces)/.*)")
COMMANDS = {"search": ["--limit=100"], "metrics": [BY_NAME], "diagnose": [], "errors": [], "changes": [],
            "export": ["{ status = error }"], "usage": [], "operations": ["--service=api"]}
TOOL_ARGUMENTS = {"service_health": {"service": "api"}, "operation_tree": {"service": "api"},
                  "metrics": {"query": BY_NAME},
                  "attribute_values": {"attribute": "name"}, "search_traces": {"errors_only": True, "limit": 15}}


@pytest.fixture(scope="module")
def hour(shared_server: Clew) -> Hour:
    hour = send_services(shared_server.as_tenant(uuid.uuid4().hex))
    for service in SERVICES:
        slo = {"service": "api", "target": 99, **service.scope}
        assert send(hour.server, "PUT", f"/api/slos/{service.marker}", slo).status == 200
    return hour


def mcp(server: Clew, method: str, **params: object) -> dict[str, Any]:
    message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
    return send(server, "POST", "/api/mcp", message).json()["result"]


def call_tool(hour: Hour, tool: str, **arguments: object) -> str:
    result = mcp(hour.server, "tools/call", name=tool,
                 arguments={"start": hour.end - 3_600, "end": hour.end, **arguments})
    assert not result["isError"], result
    return result["content"][0]["text"]


def run(hour: Hour, *arguments: str, code: int = 0, **options: object) -> str:
    if arguments[0] != "slo":
        options |= {"start": hour.end - 3_600, "end": hour.end}
    done = run_clew(*arguments, f"--url={hour.server.url}", f"--tenant={hour.server.headers['x-scope-orgid']}",
                    *(f"--{name}={value}" for name, value in options.items()))
    assert done.returncode == code, done.stderr
    return done.stdout


def assert_scoped(what: str, read: Callable[[Scope], str]) -> None:
    for scope, expected in [(SERVICES[0].scope, {"apple"}), ({"namespace": "billing"}, {"banana"}),
                            ({"environment": "staging"}, {"cherry"}), ({"namespace": "<none>"}, set())]:
        text = read(scope)
        assert markers_in(text) == expected, (what, scope, text[:2_000])


def test_every_route(hour: Hour) -> None:
    served = re.findall(r"^Api (/api/\S+)", (TESTS / "routes.txt").read_text(), re.MULTILINE)
    assert {path for path in served if not re.fullmatch(UNSCOPED_ROUTES, path)} == set(ROUTES) | TESTED_APART
    for route in ROUTES:
        def read(scope: Scope, route: str = route, status: int = 200) -> str:
            tag = "name" if "/v2/" in route else "db.namespace"
            answer = hour.server.get(route.replace("{*rest}", f"{tag}/values"), start=hour.end - 3_600, end=hour.end,
                                     **ROUTES[route], **scope)
            assert answer.status == status, (route, answer)
            return answer.text
        assert_scoped(route, read)
        assert "invalid namespace" in read({"namespace": "x" * 300}, status=400)
    for service in SERVICES:
        assert hour.get("/api/scopes", **service.scope)["scopes"] == [service.scope]
        (history,) = hour.get("/api/service-history", **service.scope)["nodes"]
        assert (history | service.scope, sum(history["requests"])) == (history, REQUESTS)


def test_every_command(hour: Hour) -> None:
    listed = run_clew("--help").stdout.split("Query traces:")[1].split("Operate a cluster:")[0]
    tested_apart, unscoped = {"explain", "delete", "slo", "incidents", "mute", "mark", "llm"}, {
        "alerts", "document", "trace", "import", "pin", "receivers", "tenant", "sampling"}
    assert set(re.findall(r"^  (\w+)", listed, re.MULTILINE)) == set(COMMANDS) | tested_apart | unscoped
    for command in COMMANDS:
        assert_scoped(command, lambda scope, command=command: run(hour, command, *COMMANDS[command], **scope))
    assert "2 series" in run(hour, "explain", BY_NAME, environment="staging")
    assert f"delete {REQUESTS} traces" in run(hour, "delete", "--dry-run", query="{}", **SERVICES[0].scope)
    run(hour, "slo", "check", "cherry", environment="staging", code=1)
    run(hour, "slo", "check", "cherry", environment="production", code=3)


def test_every_tool(hour: Hour) -> None:
    tools = [tool for tool in mcp(hour.server, "tools/list")["tools"]
             if tool["name"] not in ("incidents", "documents", "llm_usage")]
    for name in [tool["name"] for tool in tools if "trace_id" not in tool["inputSchema"]["required"]]:
        assert_scoped(name, lambda scope, name=name: call_tool(hour, name, **TOOL_ARGUMENTS.get(name, {}), **scope))
    assert "environment=staging" in json.loads(call_tool(hour, "changes", env="staging"))["link"]


@pytest.mark.parametrize("form", [{"q": "{}", "environment": ""}, {"traceID": "1", "namespace": "shop"},
                                  {"series": "api", "environment": "staging"}])
def test_a_deletion_never_ignores_its_scope(hour: Hour, form: Scope) -> None:
    assert send(hour.server, "POST", f"/api/deletions?dryRun&{urllib.parse.urlencode(form)}").status == 400


def test_without_a_scope_services_of_one_name_stay_apart(hour: Hour) -> None:
    graph = hour.get("/api/service-graph")
    services = hour.get("/api/service-health")["services"]
    for rows in (services, [edge["from"] for edge in graph["edges"]], hour.get("/api/changes")["releases"],
                 hour.get("/api/errors")["groups"]):
        assert sorted((row["namespace"], row["environment"]) for row in rows) == sorted(
            (service.namespace, service.environment) for service in SERVICES)
    hour.assert_filters_find_what_was_counted(services + graph["nodes"] + graph["edges"])
    verdict = hour.get("/api/diagnose")["verdict"]
    assert ("staging" in verdict) != ("production" in verdict), verdict


def test_unknown_names_get_a_suggestion(hour: Hour) -> None:
    for path in ("/api/diagnose", "/api/errors", "/api/changes", "/api/service-health"):
        for parameters, expected in [
            ({"service": "apy"}, "most similar are: api"), ({"environment": "prod"}, "are: production, staging"),
            ({"namespace": "biling"}, "are: billing, shop"), ({"service": "shop/api"}, 'the namespace "shop"'),
        ]:
            assert expected in hour.get(path, **parameters)["suggestion"], path
        for known in ("api", "apple-db"):
            assert "suggestion" not in hour.get(path, service=known), path
    nobody = Hour(hour.server.as_tenant("nobody"))
    for command in ("diagnose", "errors", "changes"):
        assert 'tenant "nobody" has no spans' in run(nobody, command)


@pytest.mark.parametrize("field", ["resource.service.version", "resource.container.image.tag", "span.service.version",
                                   "span.istio.canonical_revision"])
def test_a_release_is_compared_with_what_it_replaced(server: Clew, field: str) -> None:
    hour, (place, key) = Hour(server), field.split(".", 1)
    for minute in range(40, 60):
        for namespace, version, ms, count in [("shop", *(("1.0", 20) if minute < 50 else ("1.1", 80)), 5),
                                              ("billing", "7.0", 200, 15)]:
            resource = (("service.namespace", namespace), *([(key, version)] if place == "resource" else []))
            for _ in range(count):
                tags = {key: version} if place == "span" else {}
                hour.add("api", minute=minute, ms=ms, resource=resource, **tags).trace_state = "ot=th:8"
    hour.send()
    (release,) = hour.get("/api/changes")["releases"]
    assert (release["attribute"], release["operations"][0]["new"]["requests"]) == (field, 100)
    assert "Release of shop/api, 1.0 -> 1.1: slower" in run(hour, "changes")


def test_all_figures_use_the_weights_of_senders(server: Clew) -> None:
    """Senders keep all failed requests, and one in 16 of the others. Before the release they kept all."""
    hour = Hour(server)
    for at in range(1_340):
        is_new = at >= 1_205
        has_failed = at % 27 < 2 if is_new else at % 201 == 0
        fields = {"minute": 50 + at % 10 if is_new else 40 + at % 10, "status": 2 * has_failed}
        call = hour.add("web", kind=CLIENT, **fields)
        served = hour.add("cart", call, resource=(("service.version", f"v{1 + is_new}"),), **fields)
        call.trace_state = served.trace_state = "ot=th:f" if is_new and not has_failed else ""
    hour.send()
    health, graph = hour.get("/api/service-health"), hour.get("/api/service-graph")
    history, changes = hour.get("/api/service-history", name="cart"), hour.get("/api/changes")
    assert all(each["estimated"] for each in (health, graph, history, changes))
    summed = {name: sum(history["nodes"][0][name]) for name in ("requests", "failures")}
    for figures in [*health["services"], *graph["nodes"], *graph["edges"], summed]:
        assert (figures["requests"], figures["failures"]) == (1_205 + 125 * 16 + 10, 16)
    assert [release["verdict"] for release in changes["releases"]] == ["same"]
    assert hour.get("/api/diagnose", about="errors")["causes"] == []
    for tool in ("service_health", "dependencies", "changes"):
        assert "are estimates" in call_tool(hour, tool), tool
    assert "are estimates" in run(hour, "changes")
