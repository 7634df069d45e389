"""Calls count as programs make them, however many spans their instrumentation sends, and wherever these are stored."""

import itertools
import lzma
import time
from collections import Counter
from collections.abc import Callable, Iterable

import pytest
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData

from checkpoints import READS, wait_summed
from cluster import wait_until
from harness import Clew, Json, assert_ok, http
from otlp_json import key_values
from repository import TESTS
from trace_files import attributes, dump

SERVER, CLIENT, PRODUCER, CONSUMER = 2, 3, 4, 5


class Traffic:
    """Spans of a few minutes ago, each with a resource of its own."""

    def __init__(self) -> None:
        self.end = int(time.time()) // 60 * 60 - 60
        self.batches: list[Json] = []
        self.ids = itertools.count(1)

    def add(self, service: str, kind: int, name: str, parent: Json | None = None, tags: Json | None = None, *,
            ms: tuple[int, int] = (0, 100), library: str = "http", failed: bool = False, minutes_ago: int = 2,
            state: str = "", environment: str = "prod") -> Json:
        number, base = next(self.ids), (self.end - 60 * minutes_ago + 1) * 10**9
        span = {"traceId": parent["traceId"] if parent else f"{number:032x}", "spanId": f"{number:016x}",
                "parentSpanId": parent["spanId"] if parent else "", "name": name, "kind": kind, "traceState": state,
                "startTimeUnixNano": base + ms[0] * 10**6, "endTimeUnixNano": base + ms[1] * 10**6,
                "status": {"code": 2 * failed}, "attributes": key_values(tags or {})}
        resource = attributes(**{"service.name": service, "deployment.environment.name": environment})
        self.batches.append({"resource": {"attributes": resource},
                             "scopeSpans": [{"scope": {"name": library}, "spans": [span]}]})
        return span

    def send(self, server: Clew, batches: Iterable[Json] | None = None) -> None:
        body = dump({"resourceSpans": list(batches or self.batches)})
        assert_ok(http("POST", server.otlp_http, body, {**server.headers, "Content-Type": "application/json"}), "spans")

    def get(self, server: Clew, path: str, **parameters: object) -> Json:
        return server.get_complete(path, start=self.end - 300, end=self.end, **parameters)

    def calls(self, server: Clew) -> dict[str, float]:
        query = 'sum by (client, server) (increase(traces_service_graph_request_total{client!="user"}[5m])) > 0'
        series = self.get(server, "/prometheus/api/v1/query", query=query, time=self.end)["data"]["result"]
        return {"{client} > {server}".format(**each["metric"]): float(each["value"][1]) for each in series}

    def edges(self, server: Clew, **parameters: object) -> dict[str, tuple[float, float]]:
        edges = self.get(server, "/api/service-graph", **parameters)["edges"]
        return {f"{edge['from']['name']} > {edge['to']['name']}": (edge["requests"], edge["failures"])
                for edge in edges}


def hosts(traffic: Traffic) -> dict[str, int]:
    root = traffic.add("web", SERVER, "GET /")
    for tags in [{"http.url": "https://me:pw@pay.example:8443/v1?" + "x" * 300}, {"rpc.service": "shop.Stock"},
                 {"http.url": "http://127.0.0.1:81/a"}, {"server.address": "127.0.0.1", "server.port": 82},
                 {"db.system": "redis", "net.peer.name": "cache"}, {"db.system": "redis", "net.peer.name": "sessions"},
                 {"db.system": "redis", "net.peer.name": "localhost", "net.peer.port": 6380},
                 {"db.system": "redis", "network.peer.address": "127.0.0.1", "network.peer.port": 6380}]:
        traffic.add("web", CLIENT, "dns.lookup", traffic.add("web", CLIENT, "GET", root, tags))
    names = ["pay.example", "shop.Stock", "127.0.0.1:81", "127.0.0.1:82", "cache", "sessions", *["redis:6380"] * 2]
    return Counter(f"web > {name}" for name in names)


def queries(traffic: Traffic) -> dict[str, int]:
    orm, driver = ("sqlalchemy", "SELECT shop"), ("psycopg2", "SELECT")
    cases = {
        "doubled": (1, [("sqlalchemy", "connect", 0, 1), (*orm, 2, 9), (*driver, 3, 8)]),
        "without-scopes": (1, [("", "SELECT shop", 2, 9), ("", "SELECT", 3, 8)]),
        "parallel": (3, [(*driver, 2, 9), (*driver, 2, 9), (*driver, 3, 8)]),
        "parallel-and-doubled": (2, [(*orm, 1, 20), (*driver, 2, 19), (*orm, 3, 9), (*driver, 4, 8)]),
        "overlapping": (2, [(*orm, 1, 5), (*driver, 2, 6)]),
        "other-command": (2, [(*orm, 1, 9), ("psycopg2", "UPDATE", 2, 6)]),
        "go": (1, [("otelsql", "sql.conn.query", 1, 5), ("otelsql", "sql.rows", 5, 6)]),
    }
    tags = {"db.system": "postgresql", "db.name": "shop"}
    for service, (_, spans) in cases.items():
        root = traffic.add(service, SERVER, "GET /")
        for library, name, start, end in spans:
            traffic.add(service, CLIENT, name, root, tags, ms=(start, end), library=library)
    for statement in ["", "LOCK TABLE orders"]:
        traffic.add("hikari", CLIENT, "shop", None, {**tags, "db.statement": statement})
    pool = traffic.add("refused", CLIENT, "pg-pool.connect", None, tags, failed=True)
    traffic.add("refused", CLIENT, "pg.connect", pool, tags, failed=True)
    counts = {f"{service} > shop": count for service, (count, _) in cases.items()}
    return {**counts, "refused > shop": 1, "hikari > shop": 1}


def messages(traffic: Traffic) -> dict[str, int]:
    def step(service: str, operation: str, parent: Json | None = None) -> Json:
        kind = {"send": PRODUCER, "process": CONSUMER}.get(operation, CLIENT)
        destination = "orders:paid" if operation == "send" else f"orders:paid:{service}"
        return traffic.add(service, kind, operation, parent, {
            "messaging.system": "rabbitmq", "messaging.operation.type": operation,
            "messaging.destination.name": destination})

    step("orders", "send")
    step("puller", "receive")
    step("puller", "settle")
    batch = step("batcher", "receive")
    for _ in range(2):
        step("batcher", "settle", step("batcher", "process", batch))
    traffic.add("batcher", CLIENT, "basic.ack", batch, {"messaging.system": "rabbitmq"})
    sent = step("orders", "send")
    for operation in ["receive", "process", "settle"]:
        step("mailer", operation, sent)
    return {"orders > orders:paid": 1, "orders:paid > puller": 1, "orders:paid > batcher": 2, "orders > mailer": 1}


@pytest.mark.parametrize("case", [hosts, queries, messages])
def test_calls_count_as_programs_make_them(server: Clew, case: Callable[[Traffic], dict[str, int]]) -> None:
    traffic = Traffic()
    expected = case(traffic)
    traffic.send(server)
    assert traffic.calls(server) == expected
    server.flush()
    assert traffic.calls(server) == expected
    for node in traffic.get(server, "/api/service-graph")["nodes"]:
        assert traffic.get(server, "/api/search", q=f"{{ {node['filter']} }}")["traces"], node


def test_split_traces_count_the_same_in_checkpoints_and_merged_blocks(clew: Callable[..., Clew]) -> None:
    server = clew("querier.merge_rollups_above=1", "metastore.shards=1", "compactor.fan_in=3",
                  "compactor.poll_interval=200ms")
    traffic = Traffic()
    expected = {**hosts(traffic), **queries(traffic), **messages(traffic)}
    for part in range(2):
        traffic.send(server, traffic.batches[part::3])
        server.flush()
    wait_summed(server)
    traffic.send(server, traffic.batches[2::3])
    reads = server.metric(READS)
    assert traffic.calls(server) == expected
    assert server.metric(READS) > reads
    server.flush()
    wait_until(lambda: server.metric("clew_compactor_cleared_marks_total") > 0, "a merge")
    assert traffic.calls(server) == expected


def test_hosts_are_known_although_every_url_is_new(server: Clew) -> None:
    traffic = Traffic()
    calls = [traffic.add("web", CLIENT, "GET", tags={"http.url": f"http://h{n % 2}/users/{n}"}) for n in range(2_400)]
    traffic.send(server)
    assert traffic.calls(server) == {"web > h0": 1_200, "web > h1": 1_200}
    server.flush()
    traffic.add("users", SERVER, "GET", calls[-1])
    traffic.send(server, traffic.batches[-1:])
    assert traffic.calls(server) == {"web > h0": 1_200, "web > h1": 1_199, "web > users": 1}


@pytest.mark.parametrize("answered_minutes_ago", [3, 120])
def test_unanswered_calls_go_to_the_service_that_usually_answers(server: Clew, answered_minutes_ago: int) -> None:
    traffic, rpc, gateway = Traffic(), {"rpc.service": "shop.Stock"}, {"server.address": "gateway"}
    for service, tags in [("stock", rpc), ("cart", gateway), ("search", gateway)]:
        call = traffic.add("web", CLIENT, "Get", tags=tags, minutes_ago=answered_minutes_ago)
        traffic.add(service, SERVER, "Get", call, minutes_ago=answered_minutes_ago)
        traffic.add("web", CLIENT, "Get", tags=tags, failed=True)
    traffic.add("web", CLIENT, "Get", tags=rpc, failed=True, environment="test")
    traffic.send(server)
    edges, expected = traffic.edges(server, environment="prod"), (1 + (answered_minutes_ago < 5), 1)
    assert (edges["web > stock"], edges["web > gateway"]) == (expected, (2, 2))
    assert traffic.edges(server, environment="prod", name="stock") == {"web > stock": expected}
    assert traffic.edges(server, environment="test") == {"web > shop.Stock": (1, 1)}


def test_edges_and_prometheus_series_have_weights(server: Clew) -> None:
    traffic = Traffic()
    for state, failed in [("ot=th:f", False), ("", True)]:
        call = traffic.add("web", CLIENT, "GET", state=state, failed=failed)
        traffic.add("cart", SERVER, "GET", call, state=state, failed=failed)
    traffic.send(server)
    assert traffic.edges(server) == {"web > cart": (17, 1)}
    assert traffic.calls(server) == {"web > cart": 17}


def test_a_recording_of_celery_and_grpc(server: Clew) -> None:
    """Python's instrumentation 0.66b3. Five orders each ask `stock` and queue a mail, of which one fails. Then `stock`
    hangs for two orders, and is dead for two. A last mail is queued after the worker has stopped."""
    path, traffic = TESTS / "recorded" / "celery-grpc.pb.xz", Traffic()
    data = TracesData.FromString(lzma.decompress(path.read_bytes()))
    spans = [span for batch in data.resource_spans for scope in batch.scope_spans for span in scope.spans]
    shift = (traffic.end - 1) * 10**9 - max(span.end_time_unix_nano for span in spans)
    for span in spans:
        span.start_time_unix_nano += shift
        span.end_time_unix_nano += shift
    headers = {**server.headers, "Content-Type": "application/x-protobuf"}
    assert_ok(http("POST", server.otlp_http, data.SerializeToString(), headers), "spans")
    edges = traffic.edges(server)
    assert edges.pop("worker > redis:26391")
    assert edges == {"orders > stock": (9, 4), "orders > redis:26391": (9, 0), "orders > celery": (6, 0),
                     "celery > worker": (5, 1)}
    groups = traffic.get(server, "/api/errors")["groups"]
    assert sorted(group["count"] for group in groups if group["service"] == "orders") == [2, 2]
