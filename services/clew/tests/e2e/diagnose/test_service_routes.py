"""The names and filters of services and their peers."""

import random

from ledger import CLIENT, CONSUMER, INTERNAL, PRODUCER
from service_hour import Hour

HOSTILE = '" || true || .a = "\\ (.*\n'
NAMES = ["shop", "stock", "7", "", 7, "amq.gen-1", HOSTILE, "ü(" * 120]
COMMON = ["service.peer.name", "peer.service", "server.address", "net.peer.name"]
DATABASE = ["db.namespace", "db.name", "db.system.name", "db.system"]
QUEUE = [
    "messaging.destination.template", "messaging.destination.name", "messaging.source.name",
    "messaging.destination", "message_bus.destination", "messaging.system",
]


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
