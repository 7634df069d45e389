"""Computed fields, tokens, releases and documents give the same results on every node, also after a failover."""

import json

from cluster import Cluster, wait_until
from harness import Clew, Start, run_clew
from json_requests import send
from llm_traces import send_release
from map_traces import Traces

PLAN, STATEMENT = 'json(span.app.order, "plan")', "pattern(span.db.query.text)"
DOCUMENTS = {
    "alert-rules/pro": {"query": f'{{ {PLAN} = "pro" }} | count_over_time() by ({STATEMENT}) > 5', "window": "1h"},
    # The calls of version 2 reach into a minute that rules do not evaluate yet.
    "alert-rules/tokens": {"query": '{ resource.service.version = "1" } | sum_over_time(genai:tokens) > 1000',
                           "window": "1h"},
    "boards/plans": {"panels": [{"title": "Plans", "query": f"{{ }} | rate() by ({PLAN})"}]},
}


def check(node: Clew) -> None:
    plans = node.get_complete("/api/metrics/query", q=f"{{ span.app.order != nil }} | count_over_time() by ({PLAN})")
    assert {of["labels"][0]["value"]["stringValue"]: of["value"] for of in plans["series"]} == {"pro": 8, "free": 4}
    usage = node.get_complete("/api/llm-usage", by="version")["groups"]
    assert [(of["values"], of["input_tokens"]) for of in usage] == [(["2"], 244_000), (["1"], 12_000)]
    gate = run_clew("changes", "check", "--service=agent", "--version=2", f"--url={node.url}")
    assert gate.returncode == 1 and "far more tokens" in gate.stdout, gate
    assert node.get_json("/api/boards/plans")["panels"] == DOCUMENTS["boards/plans"]["panels"]
    rules = {rule["name"]: rule for rule in node.get_json("/api/alert-rules")["rules"]}
    assert {name: [(alert["labels"], alert["value"]) for alert in rule["alerts"]] for name, rule in rules.items()} == {
        "pro": [({STATEMENT: "SELECT * FROM orders WHERE id = *"}, 8)], "tokens": [({}, 60 * 230)]}


def test_every_node_has_the_same_results_before_and_after_a_failover(clew: Start) -> None:
    cluster = Cluster(clew, settings=["querier.incidents.enabled=false"])
    cluster.wait_healthy()
    first, *others = cluster.nodes
    traces = Traces(first)
    for number, plan in enumerate(["pro", "pro", "free"] * 4):
        traces.add("shop", ago=5, app__order=json.dumps({"plan": plan, "number": number}),
                   db__query__text=f"SELECT * FROM orders WHERE id = {number}")
    send_release(traces, {"1": 100, "2": 2_000})
    for path, document in DOCUMENTS.items():
        assert send(first, "PUT", f"/api/{path}", document).status == 200
    check(first)
    check(others[0])
    first.kill9()
    survivor = others[1]
    wait_until(lambda: send(survivor, "PUT", "/api/boards/plans", DOCUMENTS["boards/plans"]).status == 200, "a leader")
    wait_until(lambda: "X-Clew-Partial" not in survivor.get("/api/llm-usage").headers, "all shards")
    check(survivor)
