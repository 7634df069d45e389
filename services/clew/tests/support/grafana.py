"""Grafana's headers, and a trace for it to read."""

import ledger as books
from ledger import Ledger

GRAFANA = {"User-Agent": "Grafana/12.2.0"}
TRACE = bytes(range(1, 17))


def send_trace(server, trace_state=""):
    root = books.span(TRACE, b"\1" * 8, name="GET /", text="a", whole=1, ratio=0.5, flag=True)
    child = books.span(TRACE, b"\2" * 8, parent=root.span_id, name="query", status=2, text="b")
    child.events.add(name="exception", attributes=[books.attribute("exception.type", "Timeout")])
    child.links.add(trace_id=b"\7" * 16, span_id=b"\7" * 8)
    root.trace_state = child.trace_state = trace_state
    assert Ledger(server).send(books.request([root, child]))
