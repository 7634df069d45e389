"""Sends calls between services, and reads the metrics of the service graph."""

import random
import time
from typing import Any

from opentelemetry.proto.trace.v1.trace_pb2 import Span

from harness import Clew
from ledger import SECOND, Ledger, request, span

GRAPH = "traces_service_graph_request"
CALLS = "traces_spanmetrics_calls_total"


class Sender:
    """Sends spans that started some minutes ago, so that their minute is complete."""

    def __init__(self, server: Clew) -> None:
        self.ledger, self.random = Ledger(server), random.Random(1)
        self.start = (int(time.time()) // 60 * 60 - 290) * SECOND

    def span(self, kind: int, parent: Span | None = None, after: int = 0, **fields: Any) -> Span:
        trace_id, parent_id = (parent.trace_id, parent.span_id) if parent else (self.random.randbytes(16), b"")
        return span(trace_id, self.random.randbytes(8), parent_id, kind=kind, start=self.start + after, **fields)

    def send(self, service: str, spans: list[Span], **resource: Any) -> None:
        assert self.ledger.send(request(spans, service, **resource))


def increase(server: Clew, metric: str, *labels: str) -> dict[tuple[str, ...], float]:
    query = f"sum by ({', '.join(labels)}) (increase({metric}[1h]))"
    response = server.get("/prometheus/api/v1/query", query=query).json()
    assert response["status"] == "success" and "warnings" not in response, response
    return {tuple(series["metric"].get(label, "") for label in labels): round(float(series["value"][1]), 3)
            for series in response["data"]["result"]}


def edges(server: Clew) -> dict[tuple[str, ...], float]:
    return increase(server, f"{GRAPH}_total", "client", "server", "connection_type")
