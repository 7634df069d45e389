"""Pages and tools agree on what is a call, where a failure began, and what a request waited for."""

import os
import time

import pytest

from assistant import Assistant
from figures import measure, query_of
from harness import Clew
from ledger import CLIENT, INTERNAL, SERVER, Ledger, request, span

MS = 10**6

# The name, the kind, the position of the parent, the start and the end in milliseconds, and the error.
Row = tuple[str, int, int | None, int, int, str | None]

ROOT: Row = ("buy", SERVER, None, 0, 100, "")
PAY: Row = ("pay", CLIENT, 0, 10, 40, "declined")


def recent_range() -> dict[str, int]:
    end = int(time.time()) // 60 * 60
    return {"start": end - 600, "end": end}


def send(server: Clew, rows: list[Row], services: dict[str, str] | None = None) -> str:
    trace, start = os.urandom(16), time.time_ns() - 300_000 * MS
    ids = [os.urandom(8) for _ in rows]
    for own, (name, kind, parent, begin, end, error) in zip(ids, rows, strict=True):
        attributes = {"server__address": "kb"} if name == "POST" else {}
        sent = span(trace, own, b"" if parent is None else ids[parent], name, start + begin * MS,
                    (end - begin) * MS, kind, 0 if error is None else 2, **attributes)
        sent.status.message = error or ""
        assert Ledger(server).send(request([sent], service=(services or {}).get(name, "shop")))
    return trace.hex()


@pytest.mark.parametrize(("rows", "origins"), [
    pytest.param([ROOT, PAY, ("stock", CLIENT, 0, 11, 41, "context canceled")], ["pay"], id="cancelled"),
    pytest.param([ROOT, ("step", INTERNAL, 0, 5, 50, None), ("pay", CLIENT, 1, 10, 40, "declined")], ["pay"],
                 id="unflagged"),
    pytest.param([ROOT, PAY, ("audit", CLIENT, 0, 50, 60, "refused")], ["pay", "audit"], id="side branch"),
    pytest.param([("buy", SERVER, None, 0, 100, None), PAY], ["pay"], id="successful root"),
])
def test_a_failure_began_in_the_same_place_everywhere(server: Clew, rows: list[Row], origins: list[str]) -> None:
    trace = send(server, rows)
    outline = server.get(f"/api/v2/traces/{trace}/outline", errors="true").json()
    at = outline["spans"]["id"].index(outline["origin"]["span"])
    assert (outline["names"][outline["spans"]["name"][at]], outline["origin"]["message"]) == ("pay", "declined")
    told = Assistant(server, server.headers, prefix="").call("trace_outline", trace_id=trace)
    assert [origin["name"] for origin in told["failure_origins"]] == origins
    groups = server.get("/api/errors", **recent_range()).json()["groups"]
    assert sorted(group["operation"] for group in groups) == sorted(origins)


def test_a_trace_and_the_operation_tree_have_the_same_critical_path(server: Clew) -> None:
    trace = send(server, [
        ("chat gpt-4.1", SERVER, None, 0, 1_000, None),
        ("handler", INTERNAL, 0, 5, 1_000, None),
        ("INSERT", CLIENT, 0, 10, 990, None),
    ])
    outline = server.get(f"/api/v2/traces/{trace}/outline", criticalPath="true").json()
    path = outline["criticalPath"]
    assert (path["span"], path["duration"]) == ([0, 1, 2, 1], [5 * MS, 5 * MS, 980 * MS, 10 * MS])
    nodes = server.get("/api/operation-tree", service="shop", **recent_range()).json()["nodes"]
    shares = {node["operation"]: node["critical_ms"] for node in nodes}
    assert shares == {"chat gpt-4.1": 5, "handler": 15, "INSERT": 980}


def test_a_call_with_layers_of_client_spans_counts_once(server: Clew) -> None:
    send(server, [
        ("chat", SERVER, None, 0, 100, None),
        ("tools/call", CLIENT, 0, 10, 90, None),
        ("POST", CLIENT, 1, 20, 85, None),
        ("search", SERVER, 1, 30, 80, None),
    ], {"search": "kb"})
    edges = server.get("/api/service-graph", **recent_range()).json()["edges"]
    assert [edge["requests"] for edge in edges if edge["to"]["name"] == "kb"] == [1]


@pytest.mark.parametrize(("key", "code"), [
    ("http.response.status_code", 422),
    ("rpc.connect_rpc.error_code", "unauthenticated"),
    ("rpc.jsonrpc.error_code", -32602),
])
def test_a_rise_of_any_rejection_is_a_cause(server: Clew, key: str, code: int | str) -> None:
    end = int(time.time()) // 60 * 60 - 60
    spans = [
        span(os.urandom(16), os.urandom(8), name="Orders/Get", start=(end - 2_400 + second) * 1_000 * MS + 1,
             **({key: code} if second >= 2_100 and second % 2 == 0 else {}))
        for second in range(2_400)
    ]
    assert Ledger(server).send(request(spans))
    (cause,) = server.get("/api/diagnose", start=end - 900, end=end).json()["causes"]
    assert (cause["kind"], cause["service"]) == ("error", "shop")
    assert str(code) in cause["summary"]


def test_the_link_of_an_edge_finds_one_span_of_each_call(server: Clew) -> None:
    outer: list[Row] = [("buy", SERVER, None, 0, 100, None), ("MCP send", CLIENT, 0, 10, 90, None)]
    refused: Row = ("POST", CLIENT, 1, 11, 15, "refused")
    answered: list[Row] = [("POST", CLIENT, 1, 20, 80, None), ("search", SERVER, 1, 30, 70, None)]
    for rows in (answered, [refused, *answered], answered[:1]):
        send(server, outer + rows, {"search": "kb"})
    (edge,) = server.get("/api/service-graph", **recent_range()).json()["edges"]
    assert measure(server, {"q": query_of(edge), **recent_range()}) == edge["requests"] == 4
