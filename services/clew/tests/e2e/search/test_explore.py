"""The search syntax, attributes of other spans and sorted spans, compared with what was sent."""

import collections
import dataclasses
import json
import random
import time
from collections.abc import Callable
from typing import Any

import pytest

from assistant import Assistant
from cluster import Cluster, ClusterLedger, when_complete
from harness import Clew, assert_ok, run_clew
from ledger import SECOND, Ledger, request, span
from search_box import translate
from sorted_traces import SentTrace, read_page, store


@dataclasses.dataclass
class Call:
    """A span below the root. Only the root has the customer."""

    id: str
    name: str
    code: int
    nanos: int
    customer: str | None


SEARCHES: dict[str, Callable[[Call], bool]] = {
    "customer.id=c-1 operation=pay": lambda call: call.customer == "c-1" and call.name == "pay",
    "customer.id:c-2 status=5xx": lambda call: call.customer == "c-2" and call.code >= 500,
    "-customer.id=c-1 NOT operation=root": lambda call: call.customer != "c-1",
    "(customer.id=c-* OR status=404) (operation=pay OR operation=ship)":
        lambda call: (call.customer is not None or call.code == 404) and call.name != "mail",
    "customer.id!=c-1 status!=2xx": lambda call: call.customer not in ("c-1", None) and call.code != 200,
    "NullPointerException customer.id=nil": lambda call: call.code == 500 and call.customer is None,
    'customer.id=c-3 span.detail=~".*NullPointer.*"': lambda call: call.code == 500 and call.customer == "c-3",
    "-operation=root status=4xx": lambda call: call.code == 404,
}


def make_orders(count: int) -> tuple[list[SentTrace], list[Call]]:
    dice, start = random.Random(3), (int(time.time()) - 600) * SECOND
    traces, calls = [], []
    for _ in range(count):
        trace_id, customer = dice.randbytes(16), dice.choice(["c-1", "c-2", "c-3", None])
        known = {"customer.id": customer} if customer else {}
        spans = [span(trace_id, dice.randbytes(8), name="root", start=start, duration=9 * SECOND, **known)]
        for _ in range(dice.randrange(1, 6)):
            name, code = dice.choice(["pay", "ship", "mail"]), dice.choice([200, 404, 500, 503])
            call = Call(dice.randbytes(8).hex(), name, code, dice.randrange(1, SECOND), customer)
            # Too long for the index.
            detail = {"detail": f"NullPointerException {dice.randbytes(600).hex()}"} if code == 500 else {}
            spans.append(span(trace_id, bytes.fromhex(call.id), dice.choice(spans).span_id, name,
                              start + dice.randrange(SECOND), call.nanos, **{"http.status_code": code}, **detail))
            calls.append(call)
        traces.append(SentTrace(trace_id.hex(), spans))
    return traces, calls


def spans_of(page: dict[str, Any]) -> list[dict[str, Any]]:
    return [each for trace in page["traces"] for each in trace["spanSets"][0]["spans"]]


def customer_of(found: dict[str, Any]) -> str | None:
    pairs = found.get("attributes", [])
    return next((pair["value"]["stringValue"] for pair in pairs if pair["key"] == "any.customer.id"), None)


def assert_exact(server: Clew, calls: list[Call], text: str) -> None:
    expected, query = list(filter(SEARCHES[text], calls)), translate(server, text)
    assert len(expected) > 10
    found = spans_of(read_page(server, query, limit=1_000, spss=10))
    assert sorted(each["spanID"].zfill(16) for each in found) == sorted(call.id for call in expected), query

    answer = server.get("/api/metrics/query", q=translate(server, f"{text} | count_over_time() by (customer.id)"))
    assert_ok(answer, text)
    counts = {each["labels"][0]["value"]["stringValue"]: each["value"] for each in answer.json()["series"]}
    assert counts == collections.Counter(call.customer or "nil" for call in expected), query

    for order in ("asc", "desc"):
        page = read_page(server, f"{query} | select(any.customer.id)",
                         sort="span_duration", order=order, limit=5, spss=5)
        rows = [(int(each["durationNanos"]), customer_of(each)) for each in spans_of(page)]
        wanted = [(call.nanos, call.customer) for call in expected]
        assert sorted(rows, reverse=order == "desc")[:5] == sorted(wanted, reverse=order == "desc")[:5], query


def test_filters_groups_and_sorted_spans_are_exact_for_split_and_repeated_traces(server: Clew) -> None:
    traces, calls = make_orders(200)
    store(traces, Ledger(server).send, server.flush)
    for text in SEARCHES:
        assert_exact(server, calls, text)


@pytest.mark.long
def test_every_querier_of_a_cluster_is_exact(clew: Callable[..., Clew]) -> None:
    cluster, (traces, calls) = Cluster(clew, settings=["metastore.shards=6"]), make_orders(200)
    ledger = ClusterLedger(cluster)
    store(traces, lambda message: ledger.deliver(message) or True, cluster.flush)
    for node in cluster.nodes:
        for text in SEARCHES:
            when_complete(lambda node=node, text=text: assert_exact(node, calls, text))


@pytest.mark.parametrize("is_flushed", [False, True])
def test_indexes_decide(server: Clew, is_flushed: bool) -> None:
    traces, _ = make_orders(300)
    assert Ledger(server).send(request([each for trace in traces for each in trace.spans]))
    if is_flushed:
        server.flush()

    def decoded_bytes(path: str, query: str, **parameters: Any) -> int:
        return int(server.get(path, q=query, **parameters).json()["metrics"].get("inspectedBytes", 0))

    everything = decoded_bytes("/api/search", "{ !(link.a = 1) }", limit=1_000)
    assert decoded_bytes("/api/search", '{ any.customer.id = "c-1" && name = "pay" }', limit=1_000) == 0
    assert decoded_bytes("/api/metrics/query", '{ name = "pay" } | rate() by (any.customer.id)') == 0
    assert decoded_bytes("/api/search", translate(server, "customer.id=c-1 operation=pay"), limit=1_000) == 0
    assert decoded_bytes("/api/metrics/query", translate(server, "customer.id=c-1 status>=500 | rate()")) == 0
    assert 0 < decoded_bytes("/api/search", '{ name = "pay" }', sort="span_duration", limit=3) < everything / 8


def test_the_command_line_and_assistants_understand_the_syntax_but_q_stays_traceql(server: Clew) -> None:
    traces, calls = make_orders(20)
    assert Ledger(server).send(request([each for trace in traces for each in trace.spans]))
    text = "-customer.id=c-1 NullPointerException"
    expected = {call.id for call in calls if call.code == 500 and call.customer != "c-1"}
    options = ["--url", server.url, "--tenant", server.headers["x-scope-orgid"], "--json"]
    done = run_clew("search", text, *options)
    assert expected and {each["spanID"].zfill(16) for each in spans_of(json.loads(done.stdout))} == expected
    found = Assistant(server, server.headers, prefix="").call("metrics", query=f"{text} | count_over_time()")
    assert [row["value"] for row in found["series"]] == [len(expected)]

    assert server.get("/api/search", q=text).status == 400
    for mistake, message in [("a=1 OR", "col 5: `OR` needs a condition"), ("--jsno", "unexpected argument")]:
        refused = run_clew("search", mistake, *options)
        assert refused.returncode == 2 and message in refused.stderr, refused.stderr


def test_queries_do_not_depend_on_the_feature_level(clew: Callable[..., Clew]) -> None:
    server, (traces, calls) = clew("metastore.feature_level_max=8"), make_orders(200)
    store(traces, Ledger(server).send, server.flush)
    assert_exact(server, calls, "NullPointerException customer.id=nil")
    assert_exact(server, calls, "customer.id=c-1 operation=pay")
