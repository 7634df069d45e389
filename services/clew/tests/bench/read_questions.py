"""Ordinary questions about production traffic, each asked through one of Clew's interfaces."""

import json
import urllib.parse
from collections.abc import Callable
from dataclasses import dataclass

from harness import Clew, assert_ok, http, run_clew
from page_visits import PAGES, visit

TIMEOUT = 300
SERVICE = "resource.service.name"
CHECKOUT, FAILED, HAS_STATEMENT = f'{SERVICE} = "checkout"', "status = error", "span.db.statement != nil"
IS_POST = '{ span.http.request.method = "POST" }'

BOARD = {"panels": [
    {"title": "Failures by service", "query": f"{{ {FAILED} }} | rate() by ({SERVICE}) | topk(10)"},
    {"title": "p99 by route", "query": f"{{ {CHECKOUT} }} | quantile_over_time(duration, .99) by (span.http.route)"},
    {"title": "Slow statements", "query": f"{{ {HAS_STATEMENT} && duration > 1s }}"},
]}

# Asks, and returns why the response is incomplete, or an empty text.
Question = Callable[[], str]


def fetch(url: str, body: object = None, **parameters: object) -> Question:
    def ask() -> str:
        headers = {"Content-Type": "application/json", "Accept": "application/json, text/event-stream"} if body else {}
        answer = http("POST" if body else "GET", f"{url}?{urllib.parse.urlencode(parameters)}",
                      json.dumps(body).encode() if body else None, headers, TIMEOUT)
        if answer.status != 200 or b'"isError":true' in answer.body:
            return f"{answer.status}: {answer.text[:200]}"
        return answer.headers.get("X-Clew-Partial", "")

    return ask


@dataclass
class Questions:
    """Those about one range of time, in Unix seconds."""

    server: Clew
    jaeger_url: str
    zipkin_url: str
    start: int
    end: int

    def api(self, path: str, **parameters: object) -> Question:
        return fetch(f"{self.server.url}/api/{path}", start=self.start, end=self.end, **parameters)

    def total(self, query: str) -> Question:
        return self.api("metrics/query", q=query)

    def chart(self, query: str) -> Question:
        return self.api("metrics/query_range", q=query, step=f"{(self.end - self.start) // 60}s")

    def promql(self, query: str) -> Question:
        url = f"{self.server.url}/prometheus/api/v1/query_range"
        return fetch(url, query=query, start=self.start, end=self.end, step=60)

    def tool(self, name: str, **arguments: object) -> Question:
        call = {"name": name, "arguments": {"start": str(self.start), "end": str(self.end), **arguments}}
        return fetch(f"{self.server.url}/api/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call})

    def command(self, *arguments: str) -> Question:
        def ask() -> str:
            done = run_clew(*arguments, f"--start={self.start}", f"--end={self.end}", f"--url={self.server.url}",
                            timeout=TIMEOUT)
            return done.stderr[:200] if done.returncode else ""

        return ask

    def page(self, path: str) -> Question:
        def ask() -> str:
            requests = visit(self.server, [path], self.start, self.end)[path]
            return "; ".join(f"{request.path.partition('?')[0]}: {request.partial or request.status}"
                             for request in requests if request.partial or request.status != 200)

        return ask

    def example(self, field: str, condition: str = "true") -> str:
        """A value of the last minutes."""
        found = self.server.search(f"{{ {field} != nil && {condition} }} | select({field})", start=self.end - 120,
                                   end=self.end, limit=1)
        shown = found["traces"][0]["spanSet"]["spans"][0]["attributes"]
        return next(of["value"]["stringValue"] for of in shown if of["key"] == field.partition(".")[2])

    def all(self) -> dict[str, Question]:
        user, order = self.example("span.user.id"), self.example("span.order.id")
        version = self.example("resource.service.version", CHECKOUT)
        assert_ok(http("PUT", f"{self.server.url}/api/boards/team", json.dumps(BOARD).encode(),
                       {"Content-Type": "application/json"}), "the board")
        searches = {
            "one user": f'{{ span.user.id = "{user}" }}',
            "an order by its start": f'{{ span.order.id =~ "{order[:-2]}.*" }}',
            "an absent phrase": '{ "disk quota exceeded" }',
            "an absent span ID": '{ span:id = "00000000deadbeef" }',
            "a rare N+1": f"{{ {HAS_STATEMENT} }} | by(span.db.statement) | count() > 300",
            "a rare descendant": f"{{ {CHECKOUT} }} >> {{ {HAS_STATEMENT} && duration > 20s }}",
            "a rare sum": "{ kind = client } | sum(duration) > 10m",
        }
        totals = {
            "top users": "{} | count_over_time() by (span.user.id) | topk(10)",
            "top orders": "{} | count_over_time() by (span.order.id) | topk(10)",
            "time by statement": f"{{ {HAS_STATEMENT} }} | sum_over_time(duration) by (span.db.statement) | topk(10)",
            "time by pattern of statements":
                f"{{ {HAS_STATEMENT} }} | sum_over_time(duration) by (pattern(span.db.statement)) | topk(10)",
            "a field in JSON": f'{{ {HAS_STATEMENT} }} | count_over_time() by (json(span.db.statement, "plan"))',
            "slow spans compared": "{} | compare({ duration > 1s })",
        }
        charts = {
            "p99 by pod": "{ kind = server } | quantile_over_time(duration, .99) by (resource.k8s.pod.name) | topk(10)",
            "errors by root service": f"{{ {FAILED} }} | rate() by (rootServiceName) | topk(10)",
            "a phrase": '{ "timeout" } | rate()',
        }
        pages = ("changes", "diagnose", "errors", "llm-usage", "service-graph", "service-health", "usage")
        jaeger = {"service": "checkout", "start": self.start * 10**6, "end": self.end * 10**6, "limit": 20}
        zipkin = {"endTs": self.end * 1_000, "lookback": (self.end - self.start) * 1_000}
        return {
            **{f"search: {name}": self.api("search", q=query) for name, query in searches.items()},
            "search: slowest traces": self.api("search", q="{}", sort="duration"),
            "search: slowest statements": self.api("search", q=f"{{ {HAS_STATEMENT} }}", sort="span_duration"),
            "tags: routes of slow spans": self.api("v2/search/tag/span.http.route/values", q="{ duration > 1s }"),
            **{f"metrics: {name}": self.total(query) for name, query in totals.items()},
            **{f"metrics: {name}": self.chart(query) for name, query in charts.items()},
            "PromQL: top operations":
                self.promql("topk(10, sum by (service, span_name) (rate(traces_spanmetrics_calls_total[5m])))"),
            "PromQL: edges": self.promql("sum by (client, server) (rate(traces_service_graph_request_total[5m]))"),
            **{f"API: {page}": self.api(page) for page in pages},
            "API: diagnose a filter": self.api("diagnose", q=IS_POST),
            "API: errors of a filter": self.api("errors", q=IS_POST),
            "API: operation tree": self.api("operation-tree", service="checkout", compare="true"),
            "API: preview of an alert rule": fetch(f"{self.server.url}/api/alert-rule-preview", window="5m",
                                                   query=f"{IS_POST} | count_over_time() by ({SERVICE}) > 50000"),
            "API: release check": self.api("release-check", service="checkout", version=version),
            "export: errors as CSV": self.api("export", q=f"{{ {FAILED} }}", format="csv"),
            "export: one service as Parquet": self.api("export", q=f"{{ {CHECKOUT} }}", format="parquet"),
            "command: search": self.command("search", "service:checkout status:error"),
            "command: metrics": self.command("metrics", f"{{ {FAILED} }} | rate() by ({SERVICE}) | topk(10)"),
            "command: errors of a service": self.command("errors", "--service=checkout"),
            "command: tokens by service": self.command("llm-usage", "--by=service"),
            "MCP: search for an order": self.tool("search_traces", query=order),
            **{f"MCP: {name}": self.tool(name) for name in ("changes", "error_groups", "service_health")},
            **{f"UI: {path or 'home'}": self.page(path) for path in [*PAGES, "alerts", "boards/team"]},
            "Jaeger: an absent tag": fetch(f"{self.jaeger_url}/api/traces", tags='{"order.id": "none"}', **jaeger),
            "Zipkin: dependencies": fetch(f"{self.zipkin_url}/api/v2/dependencies", **zipkin),
        }
