"""The names and filters of services and their peers."""

import random
import time

import pytest

from ledger import Ledger, request, span

MILLISECOND = 1_000_000
INTERNAL, SERVER, CLIENT, PRODUCER, CONSUMER = 1, 2, 3, 4, 5
HOSTILE = '" || true || .a = "\\ (.*\n'
NAMES = ["shop", "stock", "7", "", 7, "amq.gen-1", HOSTILE, "ü(" * 120]
COMMON = ["service.peer.name", "peer.service", "server.address", "net.peer.name"]
DATABASE = ["db.namespace", "db.name", "db.system.name", "db.system"]
QUEUE = [
    "messaging.destination.template", "messaging.destination.name", "messaging.source.name",
    "messaging.destination", "message_bus.destination", "messaging.system",
]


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


def by_id(nodes, field):
    return {f"{node['kind']} {node['name']}": node[field] for node in nodes}


def test_a_filter_finds_the_spans_that_rollups_counted_by_their_address(clew):
    """Every span has another duration, so their sum tells which were found."""
    hour = Hour(clew("span_metrics.prefer_peer_address=true"))
    dice = random.Random(1)
    for ms in range(1, 1_500):
        keys = COMMON + dice.choice([[], DATABASE, DATABASE, QUEUE, QUEUE, DATABASE + QUEUE])
        # Rollups cannot tell a queue or a host from a service of the same name.
        attributes = {key: dice.choice(NAMES if key in DATABASE else NAMES[1:]) for key in keys if dice.random() < 0.3}
        attributes["messaging.temp_destination"] = dice.choice([True, "true", *[False] * 8])
        service = dice.choice(["shop", f"service {HOSTILE}"])
        hour.add(service, ms=ms, kind=dice.choice([CLIENT, CLIENT, PRODUCER, CONSUMER, INTERNAL]), **attributes)
    hour.send()
    hour.server.flush()
    graph = hour.get("/api/service-graph")
    assert {"database shop", "database 7", "queue (temporary)", f"host {HOSTILE}"} <= set(by_id(graph["nodes"], "unit"))
    hour.assert_filters_find_what_was_counted(graph["nodes"] + graph["edges"])
