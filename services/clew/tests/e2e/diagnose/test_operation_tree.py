"""The operation tree divides the time of an endpoint, in the API, the command line and MCP."""

import os
import time
from typing import Any

import pytest

from assistant import Assistant
from harness import Clew, run_clew
from ledger import Ledger, request, span

MS = 10**6
END = int(time.time()) // 60 * 60 - 120
RANGE = {"start": END - 600, "end": END}


def send_requests(server: Clew) -> None:
    """Two queries, and then two calls at once. In the last ten minutes, one request in 25 waits for its price."""
    spans = []
    for number in range(200):
        trace, root, start = os.urandom(16), os.urandom(8), (END - 1_197 + 6 * number) * 1_000 * MS
        price = 1_050 if number >= 100 and number % 25 == 0 else 50
        spans.append(span(trace, root, name="GET /cart", start=start, duration=(50 + price) * MS))
        for name, offset, millis in [("SELECT", 0, 20), ("SELECT", 20, 20), ("price", 40, price), ("stock", 41, 30)]:
            spans.append(span(trace, os.urandom(8), root, name, start + offset * MS, millis * MS, kind=3))
    assert Ledger(server).send(request(spans, service="frontend"))


def read_tree(server: Clew, **parameters: Any) -> dict[str, Any]:
    return server.get_json("/api/operation-tree", **{"service": "frontend", **RANGE, **parameters})


def test_the_tree_follows_the_critical_path(server: Clew) -> None:
    send_requests(server)
    tree = read_tree(server, compare="true")
    nodes = {node["operation"]: node for node in tree["nodes"]}
    assert [(name, node["depth"], node["calls_per_request"]) for name, node in nodes.items()] == [
        ("GET /cart", 0, 1), ("SELECT", 1, 2), ("price", 1, 1), ("stock", 1, 1)]
    assert (tree["sample"]["total_requests"], tree["baseline"]["total_requests"]) == (100, 100)
    before = {name: node["baseline"]["critical_ms"] for name, node in nodes.items()}
    assert before == pytest.approx({"GET /cart": 10, "SELECT": 40, "price": 50, "stock": 0})
    assert sum(node["critical_share"] for node in nodes.values()) == pytest.approx(1, abs=0.01)

    slowest = max(read_tree(server, slowest="true")["nodes"], key=lambda node: node["critical_share"])
    assert slowest["operation"] == "price"
    assert "frontend" in read_tree(server, service="fronted")["suggestion"]

    options = [f"--{name}={value}" for name, value in RANGE.items()]
    done = run_clew("operations", "--service=frontend", "--compare", "--url", server.url,
                    "--tenant", server.headers["x-scope-orgid"], *options)
    assert done.returncode == 0 and "  frontend: price" in done.stdout, done
    found = Assistant(server, server.headers, prefix="").call("operation_tree", service="frontend", **RANGE)
    assert [row["operation"] for row in found["nodes"]] == list(nodes)
