"""Tokens and cost of calls to language models count once, whoever reports them."""

from collections.abc import Callable
from typing import Any

import pytest

from assistant import Assistant
from harness import Clew, run_clew
from ledger import CLIENT, ERROR, INTERNAL, request
from llm_traces import send_release, usage
from map_traces import Traces
from watched_service import list_incidents, wait_for_states, wait_judged

AGENT = {"gen_ai.operation.name": "invoke_agent"}
TOOL = {"gen_ai.operation.name": "execute_tool"}
COST = "gen_ai.usage.cost"

# A span is its service, its attributes and its children. A call is its model, input tokens and cost.
Tree = tuple[str, dict[str, Any], list[Any]]
CASES: dict[str, tuple[list[Tree], list[tuple[str | None, int, float | None]]]] = {
    "one reporter": ([("app", usage(100, 1), []), ("app", usage(100, 1), [])], [("small", 200, None)]),
    "only the proxy": ([("app", {}, [("proxy", usage(100, 1, **{COST: 0.5}), [])])], [("small", 100, 0.5)]),
    "only the agent's sum": ([("app", usage(300, 3) | AGENT, [("app", TOOL, [])])], [("small", 300, None)]),
    "a sum above two gateways": (
        [("app", usage(300, 2) | AGENT, [
            ("app", usage(tokens, 1), [("edge", usage(tokens, 1), [("proxy", usage(tokens, 1), [])])])
            for tokens in (100, 200)])],
        [("small", 300, None)]),
    "a cost only in the caller": (
        [("app", usage(100, 1, **{"operation.cost": 0.25}), [("proxy", usage(100, 1, **{COST: 0.0}), [])])],
        [("small", 100, 0.25)]),
    "a cost only in the sum": (
        [("app", usage(298, 2, **{COST: 3.0}) | AGENT,
          [("app", usage(99, 1), []), ("app", usage(199, 1, "large"), [])])],
        [("large", 199, 2.0), ("small", 99, 1.0)]),
    "a refusal, a paid failure and a fallback": (
        [("app", usage(100, 9), [("proxy", usage(0, 0, status=ERROR), []),
                                 ("proxy", usage(100, 1, status=ERROR, **{COST: 0.5}), []),
                                 ("proxy", usage(100, 9, "large", **{COST: 2.0}), [])])],
        [("large", 100, 2.0), ("small", 100, 0.5)]),
    "older names, as text": (
        [("app", usage(100, 1), [("proxy", {"gen_ai.usage.prompt_tokens": "100", "gen_ai.usage.completion_tokens": 1,
                                            "gen_ai.response.model": "small-1"}, [])])],
        [("small-1", 100, None)]),
    "a tool that calls a model": (
        [("app", usage(100, 1), [("app", TOOL, [("app", usage(7, 1, "large"), [])])])],
        [("small", 100, None), ("large", 7, None)]),
    "two instrumentations side by side": (
        [("app", usage(100, 1, **{"gen_ai.response.id": "r1"}), []),
         ("app", usage(100, 1, **{"gen_ai.response.id": "r1", COST: 0.5}), []),
         ("app", usage(100, 1, **{"gen_ai.response.id": "r2", COST: 0.5}), [])],
        [("small", 200, 1.0)]),
    "a cost of something else": ([("app", {"operation.cost": 5.0}, [])], []),
}


def add_tree(traces: Traces, parent: Any, tree: Tree) -> None:
    service, attributes, children = tree
    added = traces.add(service, parent, kind=INTERNAL if children else CLIENT, **attributes)
    for child in children:
        add_tree(traces, added, child)


def test_each_call_counts_once_even_in_split_traces(server: Clew) -> None:
    traces, ids = Traces(server), {}
    for name, (trees, _) in CASES.items():
        root = traces.add("app", ago=5, case=name)
        ids[name] = root.trace_id.hex()
        for tree in trees:
            add_tree(traces, root, tree)
    for (service, _), spans in traces.spans.items():
        server.flush()
        assert traces.ledger.send(request(spans, service))
    expected = {name: sum(call[1] for call in calls) for name, (_, calls) in CASES.items() if calls}
    for _ in ("with a head", "in blocks"):
        for name, (_, calls) in CASES.items():
            groups = server.get_complete("/api/llm-usage", trace_id=ids[name])["groups"]
            assert [(*each["values"], each["input_tokens"], each["cost"]) for each in groups] == calls, name
        for scope in ({}, {"service": "app"}):
            groups = server.get_complete("/api/llm-usage", by="case", **scope)["groups"]
            assert {each["values"][0]: each["input_tokens"] for each in groups} == expected
        server.flush()


def test_services_attributes_and_plain_sums(server: Clew) -> None:
    root = send_release(Traces(server), {"1": 100})
    total = {"calls": 122, "input_tokens": 12_200, "output_tokens": 1_830, "tokens": 14_030,
             "cost": pytest.approx(0.061), "calls_without_cost": 61}
    for scope in ({}, {"service": "agent"}, {"service": "proxy"}):
        assert server.get_complete("/api/llm-usage", **scope)["total"] == total
    for other in ({"service": "other"}, {"environment": "staging"}, {"namespace": "shop"}):
        assert server.get_complete("/api/llm-usage", **other)["groups"] == []
    assert server.get_complete("/api/llm-usage", q='{ span.customer.id = "globex" }')["total"]["calls"] == 60
    groups = server.get_complete("/api/llm-usage", by="service,version,customer.id,unknown")["groups"]
    assert [(each["values"], each["calls"]) for each in groups] == [
        (["agent", "1", "acme", None], 62), (["agent", "1", "globex", None], 60)]
    for wrong in ({"by": "("}, {"trace_id": "x"}, {"q": "{} | rate()"}):
        assert server.get("/api/llm-usage", **wrong).status == 400
    assert server.get("/api/llm-usage", trace_id="1").status == 404

    plain = server.get_json("/api/metrics/query", q="{} | sum_over_time(span.gen_ai.usage.input_tokens)")
    assert plain["series"][0]["value"] == 3 * 12_200 and "status" not in plain
    once = server.get_json("/api/metrics/query", q=plain["message"].split("`")[1])
    assert once["series"][0]["value"] == 12_200 and "message" not in once
    assert len(server.found_ids("{} | sum(genai:tokens) = 230", limit=100)) == 61
    by_trace = server.get_json("/api/search", q="{} | sum(span.gen_ai.usage.input_tokens) > 0")
    assert "`sum(genai:inputTokens)`" in by_trace["message"] and "status" not in by_trace
    for command, query in [("search", "{} | sum(span.gen_ai.usage.input_tokens) > 0"),
                           ("metrics", "{} | sum_over_time(span.gen_ai.usage.input_tokens)")]:
        done = run_clew(command, query, f"--url={server.url}", f"--tenant={server.headers['x-scope-orgid']}")
        assert done.returncode == 0 and "hint: " in done.stderr and "genai:inputTokens" in done.stderr, done

    told = Assistant(server, server.headers, prefix="").call("llm_usage", trace_id=root.trace_id.hex())
    assert [(each["values"], each["tokens"]) for each in told["groups"]] == [(["large"], 120), (["small"], 110)]


def test_a_release_with_far_more_tokens_is_a_finding_and_a_ticket(clew: Callable[..., Clew]) -> None:
    server = clew()
    send_release(Traces(server), {"1": 100, "2": 120, "3": 2_000})
    releases = server.get_complete("/api/changes")["releases"]
    assert [(each["version"], each["verdict"]) for each in releases] == [("3", "more_tokens"), ("2", "same")]
    assert [side["tokens"] / side["requests"] for side in releases[0]["llm_usage"].values()] == [270, 4_030]

    (cause,) = server.get_json("/api/diagnose")["causes"]
    assert (cause["kind"], cause["service"], cause["release"]["version"]) == ("more_tokens", "agent", "3")
    assert cause["change"] == "270 -> 4030 tokens"
    assert len(server.found_ids(cause["query"], limit=100)) == 61

    def run(*arguments: str) -> tuple[int, str]:
        done = run_clew(*arguments, "--url", server.url)
        return done.returncode, done.stdout

    code, text = run("changes", "check", "--service", "agent", "--version", "3")
    assert code == 1 and "far more tokens" in text and "4030 tokens per request" in text, text
    code, text = run("llm-usage", "--by", "version")
    assert code == 0 and text.splitlines()[1].split() == ["3", "122", "244000", "1830", "1.220000", "61"], text

    (incident,) = wait_for_states(server, "open")
    assert incident["severity"] == "ticket" and "14.9 times the tokens" in incident["headline"]
    assert "14.9 times the tokens" in run("incidents", incident["id"])[1]
    server.kill9()
    server.start()
    send_release(Traces(server), {"3": 2_000})
    wait_judged(server)
    assert [each["id"] for each in list_incidents(server)] == [incident["id"]]
