"""An hour of calls between services."""

import time

import pytest

from ledger import MILLISECOND, Ledger, request, span


class Hour:
    """Spans in the last 60 whole minutes, and queries about them."""

    def __init__(self, server):
        self.server, self.ledger = server, Ledger(server)
        self.end = int(time.time()) // 60 * 60
        self.spans = {}

    def add(self, service, parent=None, *, minute=30, after_ms=0, ms=10, resource=(), **fields):
        ids = self.ledger.random
        start = parent.start_time_unix_nano if parent else (self.end - 3_599 + minute * 60) * 1_000 * MILLISECOND
        added = span(parent.trace_id if parent else ids.randbytes(16), ids.randbytes(8),
                     parent.span_id if parent else b"", start=start + after_ms * MILLISECOND,
                     duration=ms * MILLISECOND, **fields)
        self.spans.setdefault((service, resource), []).append(added)
        return added

    def send(self):
        for (service, resource), spans in self.spans.items():
            assert self.ledger.send(request(spans, service, **dict(resource)))

    def get(self, path, **parameters):
        answer = self.server.get(path, start=self.end - 3_600, end=self.end, **parameters)
        assert answer.status == 200, answer
        assert "status" not in answer.json(), answer.json()["message"]
        return answer.json()

    def assert_filters_find_what_was_counted(self, entries):
        assert entries
        for entry in entries:
            query = f"{{ {entry['filter']} }} | sum_over_time(duration)"
            seconds = sum(series["value"] for series in self.get("/api/metrics/query", q=query)["series"])
            assert seconds * 1_000 == pytest.approx(entry["requests"] * entry["mean_ms"], abs=0.01), entry
