"""Traces that continue after a queue, and the responses that must not depend on how they are stored."""

import json
import time
from collections.abc import Iterable
from typing import Any

from harness import Clew
from ledger import CONSUMER, PRODUCER, SERVER, Ledger, request, span


class QueuedOrders:
    """Order `n` is placed `n * spacing` seconds after the start, and handled two minutes later."""

    def __init__(self, count: int, spacing: int) -> None:
        self.spacing = spacing
        self.end = int(time.time()) // 60 * 60 - 60
        self.start = (self.end - count * spacing - 240) // 60 * 60

    def _span(self, order: int, number: int, kind: int, delay: int = 0) -> Any:
        return span((order + 1).to_bytes(16, "big"), bytes([number]) * 8, bytes([number - 1]) * 8 * (number > 1),
                    name=f"step-{number}", start=(self.start + order * self.spacing + delay + 1) * 10**9,
                    duration=(order * 7 + number) * 1_234_567, kind=kind, status=2 * ((order + number) % 5 == 0),
                    messaging__system="kafka", messaging__destination__name="orders", order=order)

    def place(self, orders: Iterable[int], *servers: Clew) -> None:
        spans = [self._span(order, *part) for order in orders for part in [(1, SERVER), (2, PRODUCER)]]
        assert all(Ledger(server).send(request(spans, "shop")) for server in servers)

    def handle(self, orders: Iterable[int], *servers: Clew) -> None:
        spans = [self._span(order, 3, CONSUMER, 120) for order in orders]
        assert all(Ledger(server).send(request(spans, "worker")) for server in servers)

    def get(self, server: Clew, path: str, **parameters: Any) -> Any:
        return server.get_complete(path, **{"start": self.start, "end": self.end, **parameters})

    def traceql(self, server: Clew, query: str, path: str = "query_range", **parameters: Any) -> list[str]:
        series = self.get(server, f"/api/metrics/{path}", q=query, **{"step": "60s", **parameters})["series"]
        return sorted(json.dumps({**each, "exemplars": None}, sort_keys=True) for each in series)

    def rollups(self, server: Clew, **parameters: Any) -> list[Any]:
        """Operations and calls, minute by minute and as a whole."""
        names = ["spanmetrics_calls_total", "spanmetrics_latency_sum", "service_graph_request_total",
                 "service_graph_request_failed_total"]
        step = max(60, self.spacing * 4)
        return [self.get(server, "/prometheus/api/v1/query_range", query=f"increase(traces_{name}[{step}s])",
                         step=step, **parameters)["data"]["result"] for name in names] + [
            self.traceql(server, "{} | quantile_over_time(duration, .9) by (name)", "query", **parameters)]
