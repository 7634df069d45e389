"""The names, filters and health of services and their peers."""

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


@pytest.mark.parametrize("prefers_address", [False, True])
def test_a_filter_finds_the_spans_that_rollups_counted(server, clew, prefers_address):
    """Every span has another duration, so their sum tells which were found."""
    hour = Hour(clew("span_metrics.prefer_peer_address=true") if prefers_address else server)
    dice = random.Random(1)
    for ms in range(1, 1_500):
        keys = COMMON + dice.choice([[], DATABASE, DATABASE, QUEUE, QUEUE, DATABASE + QUEUE])
        # Rollups cannot tell a queue or a host from a service of the same name.
        attributes = {key: dice.choice(NAMES if key in DATABASE else NAMES[1:]) for key in keys if dice.random() < 0.3}
        attributes["messaging.temp_destination"] = dice.choice([True, "true", *[False] * 8])
        service = dice.choice(["shop", f"service {HOSTILE}"])
        hour.add(service, ms=ms, kind=dice.choice([CLIENT, CLIENT, PRODUCER, CONSUMER, INTERNAL]), **attributes)
    hour.send()
    if prefers_address:
        hour.server.flush()
    graph = hour.get("/api/service-graph")
    assert {"database shop", "database 7", "queue (temporary)", f"host {HOSTILE}"} <= set(by_id(graph["nodes"], "unit"))
    hour.assert_filters_find_what_was_counted(graph["nodes"] + graph["edges"])


def test_messages_go_through_their_queue(server):
    hour = Hour(server)
    # One queue has the name of a service.
    queues = dict(zip(QUEUE, ["shop", "b", "c", "d", "e", "_INBOX.1"], strict=True))
    for at, (key, name) in enumerate(queues.items()):
        sent = hour.add("shop", hour.add("shop"), kind=PRODUCER, ms=1 + at, **{key: name})
        for consumer in ("mail", "audit"):
            hour.add(consumer, sent, kind=CONSUMER, ms=20 + at, status=2, **{key: name})
    hour.add("mail", hour.add("web", kind=CLIENT, peer__service="mail"), ms=3)
    hour.add("web", kind=CLIENT, ms=900, status=2, peer__service="mail")
    hour.send()

    def edges(graph):
        return {(edge["from"]["name"], edge["to"]["kind"], edge["to"]["name"]): (edge["requests"], edge["failures"])
                for edge in graph["edges"]}

    graph = hour.get("/api/service-graph")
    names = ["shop", "b", "c", "d", "e", "(temporary)"]
    assert edges(graph) == {
        ("web", "service", "mail"): (2, 1),
        **{("shop", "queue", name): (1, 0) for name in names},
        **{(name, "service", consumer): (1, 1) for name in names for consumer in ("mail", "audit")},
    }
    hour.assert_filters_find_what_was_counted(graph["nodes"] + graph["edges"])
    for node in graph["nodes"]:
        identity = {"kind": node["kind"], "name": node["name"]}
        alone = hour.get("/api/service-graph", **identity)
        assert alone["nodes"] == [node]
        assert alone["edges"] == [edge for edge in graph["edges"] if identity in (edge["from"], edge["to"])]


def test_the_list_and_the_graph_agree_on_health(server):
    hour = Hour(server)
    for at in range(240):
        minute = at // 4
        is_late = minute >= 45
        hour.add("failing", minute=minute, status=2 * (at % 4 == 0))
        hour.add("stray", minute=minute, status=2 * (at < 4))
        hour.add("slower", minute=minute, ms=200 if is_late else 20)
        hour.add("outlier", minute=minute, ms=50_000 if at == 230 else 20)
        hour.add("job", minute=minute, kind=CLIENT, ms=50 if is_late else 2, db__system="redis")
        sent = hour.add("job", minute=minute, kind=PRODUCER, ms=100, messaging__destination__name="mail")
        received = hour.add("worker", minute=minute, after_ms=9_000 if is_late else 200, kind=CONSUMER,
                            messaging__destination__name="mail")
        received.links.add(trace_id=sent.trace_id, span_id=sent.span_id)
    hour.send()
    services = hour.get("/api/service-health")["services"]
    assert [(each["name"], each["health"]) for each in services] == [
        ("failing", "failing"), ("slower", "slower"),
        *((name, "healthy") for name in ("job", "outlier", "stray", "worker")),
    ]
    assert services[1]["slowdown"] == pytest.approx({"before_ms": 20, "after_ms": 200}, rel=0.01)
    assert [services[1]["p50_ms"], services[1]["p99_ms"]] == pytest.approx([20, 200], rel=0.01)
    unhealthy = [node for node in hour.get("/api/service-graph")["nodes"] if node["health"] != "healthy"]
    assert by_id(unhealthy, "health") == {
        "service failing": "failing", "service slower": "slower", "service worker": "lagging",
        "database redis": "slower",
    }


def test_health_checks_make_no_entry_point_and_unanswered_calls_count_against_a_service(server):
    hour = Hour(server)
    for _ in range(10):
        hour.add("cart", name="GET /healthz")
        hour.add("web", hour.add("web"), kind=CLIENT, status=2, server__address="cart")
    hour.send()
    nodes = hour.get("/api/service-graph")["nodes"]
    assert by_id(nodes, "entry_requests") == {"service cart": 0, "service web": 10}
    assert by_id(nodes, "health") == {"service cart": "failing", "service web": "healthy"}


def test_environments_operations_and_weights(server):
    hour = Hour(server)
    old, new = ("deployment.environment", "test"), ("deployment.environment.name", "live")
    hour.add("shop", resource=(old,), ms=1)
    hour.add("shop", resource=(old, new), name="pay", ms=500, status=2)
    hour.add("shop", resource=(new,), name="list", ms=30).trace_state = "ot=th:f"
    hour.add("shop", resource=(new,), name="render", kind=INTERNAL)
    hour.add("other", resource=(new,))
    hour.send()
    live = hour.get("/api/service-health", service="shop", environment="live")
    assert live["environments"] == ["live", "test"]
    assert [(each["name"], each["requests"], each["failures"]) for each in live["services"] + live["operations"]] == [
        ("shop", 17, 1), ("list", 16, 0), ("pay", 1, 1),
    ]
    test = hour.get("/api/service-health", environment="test")
    hour.assert_filters_find_what_was_counted(live["services"] + test["services"])


@pytest.mark.parametrize(("path", "parameters", "message"), [
    ("/api/service-graph", {"kind": "table"}, "use service, database, queue or host"),
    ("/api/service-graph", {"start": "soon"}, "invalid start"),
    ("/api/service-health", {"environment": "x" * 300}, "more than 256 bytes"),
])
def test_invalid_parameters_are_refused(server, path, parameters, message):
    answer = server.get(path, **parameters)
    assert answer.status == 400
    assert message in answer.text
