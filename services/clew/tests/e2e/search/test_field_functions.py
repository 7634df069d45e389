"""`json` and `pattern` wherever a field may stand, compared with what was sent."""

import collections
import csv
import dataclasses
import io
import json
import random
import time
from collections.abc import Callable
from typing import Any

import pytest
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, ArrayValue, KeyValue, KeyValueList

from harness import Clew
from ledger import SECOND, Ledger, attribute, request, span
from search_box import translate
from sorted_traces import SentTrace, read_page, store

PLAN = 'json(span.app.order, "plan")'
STATEMENT = "pattern(span.db.query.text)"
SELECT, UPDATE = "SELECT a FROM t WHERE id IN (*)", "UPDATE t SET note = *"


@dataclasses.dataclass
class Order:
    trace_id: str
    plan: str | None
    total: int
    skus: list[str]
    statement: str


def as_map(value: Any) -> AnyValue:
    if isinstance(value, dict):
        pairs = [KeyValue(key=key, value=as_map(inner)) for key, inner in value.items()]
        return AnyValue(kvlist_value=KeyValueList(values=pairs))
    if isinstance(value, list):
        return AnyValue(array_value=ArrayValue(values=map(as_map, value)))
    return attribute("", value).value


def send_orders(server: Clew) -> list[Order]:
    """An order is short text, long text or a map. The root has it, and its child a statement."""
    dice, start = random.Random(5), (int(time.time()) - 600) * SECOND
    traces, orders = [], []
    for _ in range(240):
        trace_id = dice.randbytes(16)
        order = Order(trace_id.hex(), dice.choice(["pro", "free", None]), dice.randrange(4),
                      dice.sample("abc", dice.randrange(3)), dice.choice([SELECT, UPDATE]))
        body = {"cart": {"total": order.total}, "items": [{"sku": sku} for sku in order.skus],
                **({"plan": order.plan} if order.plan else {})}
        value = dice.choice([as_map(body), as_map(json.dumps(body)),
                             as_map(json.dumps({"note": dice.randbytes(200).hex(), **body}))])
        root = span(trace_id, dice.randbytes(8), name=f"GET /orders/{dice.randrange(999)}", start=start)
        root.attributes.add(key="app.order", value=value)
        root.events.add(name="first", attributes=[attribute("body", "{}")])
        root.events.add(name="second", attributes=[KeyValue(key="body", value=value)])
        literal = (", ".join(map(str, dice.sample(range(10**6), dice.randrange(1, 4))))
                   if order.statement == SELECT else f"'{dice.choice(['late', 'lost'])}'")
        child = span(trace_id, dice.randbytes(8), root.span_id, "query", start + 1,
                     db__query__text=order.statement.replace("*", literal))
        traces.append(SentTrace(trace_id.hex(), [root, child]))
        orders.append(order)
    store(traces, Ledger(server).send, server.flush)
    return orders


def found(server: Clew, query: str) -> set[str]:
    return {trace["traceID"].zfill(32) for trace in read_page(server, query, limit=1_000)["traces"]}


def groups(server: Clew, query: str) -> dict[str, float]:
    series = server.get_complete("/api/metrics/query", q=query)["series"]
    return {next(iter(each["labels"][0]["value"].values())): each["value"] for each in series}


def test_functions_work_wherever_a_field_does(server: Clew) -> None:
    orders = send_orders(server)
    filters: dict[str, Callable[[Order], bool]] = {
        f'{{ {PLAN} = "pro" }}': lambda order: order.plan == "pro",
        f'{{ {PLAN} != "pro" }}': lambda order: order.plan == "free",
        f'{{ {PLAN} = nil && name != "query" }}': lambda order: order.plan is None,
        '{ json(.app.order, "$.cart.total") * 2 > 3 }': lambda order: order.total > 1,
        '{ json(span.app.order, "items.sku") = "b" }': lambda order: "b" in order.skus,
        '{ json(json(span.app.order, "items[0]"), "sku") =~ "a|b" }': lambda order: order.skus[:1] in (["a"], ["b"]),
        '{ json(parent.app.order, "plan") = "free" }': lambda order: order.plan == "free",
        '{ json(event.body, "plan") = "pro" && event:name = "second" }': lambda order: order.plan == "pro",
        '{ json(event.body, "plan") = "pro" && event:name = "first" }': lambda order: False,
        f'{{ json(any.app.order, "plan") = "pro" && {STATEMENT} = "{UPDATE}" }}':
            lambda order: order.plan == "pro" and order.statement == UPDATE,
        '{} | sum(json(span.app.order, "cart.total")) > 2': lambda order: order.total == 3,
        f'{{ pattern(name) = "GET /orders/*" }} > {{ {STATEMENT} = "{SELECT}" }}':
            lambda order: order.statement == SELECT,
        translate(server, "app.order.plan=pro"): lambda order: order.plan == "pro",
        translate(server, "app.order.cart.total>=2 operation=query"): lambda order: order.total >= 2,
        translate(server, f"{PLAN}=free"): lambda order: order.plan == "free",
    }
    for query, passes in filters.items():
        assert found(server, query) == {order.trace_id for order in orders if passes(order)}, query

    plans = collections.Counter(order.plan or "nil" for order in orders)
    for query in (f'{{ name != "query" }} | count_over_time() by ({PLAN})',
                  '{ name = "query" } | count_over_time() by (json(any.app.order, "plan"))',
                  '{ name != "query" } | count_over_time() by (json(event.body, "plan"))',
                  translate(server, "operation=query | count_over_time() by (app.order.plan)"),
                  translate(server, f"operation!=query | count_over_time() by ({PLAN})")):
        assert groups(server, query) == plans, query
    statements = collections.Counter(order.statement for order in orders)
    assert groups(server, f'{{ name = "query" }} | count_over_time() by ({STATEMENT})') == statements
    assert groups(server, "{} | count_over_time() by (pattern(name))") == {"GET /orders/*": 240, "query": 240}
    assert groups(server, '{} | sum_over_time(json(span.app.order, "cart.total")) by (kind)') == {
        "server": sum(order.total for order in orders)}

    pro = next(order for order in orders if order.plan == "pro")
    query = f'{{ trace:id = "{pro.trace_id}" && name != "query" }} | by({PLAN}) | select({PLAN})'
    ((spanset,),) = (trace["spanSets"] for trace in read_page(server, query)["traces"])
    assert {"key": PLAN, "value": {"stringValue": "pro"}} in spanset["spans"][0]["attributes"]
    assert spanset["attributes"] == [{"key": f"by({PLAN})", "value": {"stringValue": "pro"}}]

    exported = server.get("/api/export", q=f'{{ name != "query" }} | select({PLAN})', format="csv").text
    assert collections.Counter(row[PLAN] or "nil" for row in csv.DictReader(io.StringIO(exported))) == plans

    def values(field: str, **parameters: str) -> list[str]:
        path = f"/api/v2/search/tag/{field.replace(' ', '')}/values"
        return [each["value"] for each in server.get_json(path, **parameters)["tagValues"]]

    assert values(PLAN) == ["free", "pro"]
    assert values(PLAN, q=f'{{ trace:id = "{pro.trace_id}" && .a = ') == ["pro"]
    assert values('json(span.app.order, "items.sku")') == ["a", "b", "c"]
    assert values(STATEMENT) == [SELECT, UPDATE]

    compared = server.get_complete("/api/metrics/query", q=f'{{}} | compare({{ {PLAN} = "pro" }})')["series"]
    totals = {each["value"] for each in compared
              if {"key": "__meta_type", "value": {"stringValue": "selection_total"}} in each["labels"]}
    assert totals == {plans["pro"]}


def test_a_pattern_of_a_name_or_a_resource_groups_like_its_spans(server: Clew) -> None:
    """Rollups and the scan of narrow columns answer these."""
    ledger, end = Ledger(server), int(time.time()) // 60 * 60
    for pod in range(3):
        spans = [span(ledger.random.randbytes(16), ledger.random.randbytes(8), name=f"GET /{at % 7}",
                      start=(end - 300) * SECOND) for at in range(200)]
        assert ledger.send(request(spans, pod=f"web.{pod}"))
    for _ in ("head", "block"):
        for field, pattern in (("name", "GET /*"), ("resource.pod", "web.*")):
            for function, value in (("count_over_time()", 600), ("quantile_over_time(duration, .5)", 0.001)):
                (series,) = server.get_complete("/api/metrics/query", start=end - 600, end=end,
                                                q=f"{{}} | {function} by (pattern({field}))")["series"]
                assert {"key": f"pattern({field})", "value": {"stringValue": pattern}} in series["labels"]
                assert series["value"] == pytest.approx(value, rel=0.01)
        server.flush()


def test_maps_of_resources_are_read(server: Clew) -> None:
    ledger = Ledger(server)
    for team in ("a", "a", "b"):
        message = request([span(ledger.random.randbytes(16), ledger.random.randbytes(8))])
        message.resource_spans[0].resource.attributes.add(key="owner", value=as_map({"team": team}))
        assert ledger.send(message)
    for _ in ("head", "block"):
        for field in ('json(resource.owner, "team")', 'json(.owner, "team")'):
            assert groups(server, f"{{}} | count_over_time() by ({field})") == {"a": 2, "b": 1}
            assert len(found(server, f'{{ {field} = "a" }}')) == 2
        server.flush()


def test_mistakes_are_explained(server: Clew) -> None:
    for query, advice in [("{ json(span.a) = 1 }", "expected a path"),
                          ("{ pattern(duration) = 1 }", "must be a string"),
                          ("{ pattern(db.statement) = 1 }", "write attributes as"),
                          ("{ " + "pattern(" * 5 + "name" + ")" * 5 + ' = "" }', "more than 4 nested")]:
        answer = server.get("/api/search", q=query)
        assert answer.status == 400 and advice in answer.text, answer
