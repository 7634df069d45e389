"""The service graph shows the real system, and the settings of `span_metrics` shape its series."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from compaction import FAST, blocks, command, wait_for
from harness import Clew, Start, http
from ledger import CLIENT, CONSUMER, PRODUCER, SECOND, SERVER
from service_graph import CALLS, GRAPH, Sender, edges, increase


def fresh_and_flushed(server: Clew) -> Iterator[str]:
    yield "fresh"
    server.flush()
    yield "flushed"


def test_databases_and_queues_get_names_that_tell_them_apart(server: Clew) -> None:
    sender = Sender(server)
    root = sender.span(SERVER)
    redis = {"db.system": "redis", "db.namespace": "0"}
    postgres = {"db.system": "postgresql", "server.address": "pg-1"}
    calls: list[dict[str, Any]] = [
        {**redis, "server.address": "cache-a"},
        {**redis, "net.peer.name": "cache-b"},
        {**postgres, "db.namespace": "orders"},
        {**postgres, "db.namespace": "orders", "peer.service": "orders-db"},
        {**postgres, "db.namespace": "stock"},
        {"service.peer.name": "bank", "peer.service": "old", "server.address": "bank.example"},
    ]
    messages: list[dict[str, Any]] = [
        {"messaging.destination.name": "user.7", "messaging.destination.template": "user.{id}"},
        {"messaging.destination.name": "user.8", "messaging.destination.template": "user.{id}"},
        {"messaging.destination.name": "reply-7", "messaging.destination.temporary": True},
        {"messaging.destination.name": "amq.gen-Xa2"},
    ]
    search = sender.span(CLIENT, root, db__system="elasticsearch")
    transport = sender.span(CLIENT, search, server__address="es-1")
    sender.send("orders", [
        root, search, transport,
        *(sender.span(CLIENT, root, **attributes) for attributes in calls),
        *(sender.span(PRODUCER, root, **attributes) for attributes in messages),
    ])
    databases = ("cache-a", "cache-b", "pg-1", "orders-db", "stock", "elasticsearch")
    expected = {
        ("user", "orders", "virtual_node"): 1,
        ("orders", "bank", "virtual_node"): 1,
        ("orders", "user.{id}", "messaging_system"): 2,
        ("orders", "(temporary)", "messaging_system"): 2,
        **{("orders", name, "database"): 1 for name in databases},
    }
    for state in fresh_and_flushed(server):
        assert edges(server) == expected, state


def test_consumers_are_connected_to_their_producer_or_their_queue(server: Clew) -> None:
    sender = Sender(server)
    mails, invoices = ({"messaging.destination.name": name} for name in ("mails", "invoices"))
    parent = sender.span(PRODUCER, duration=SECOND, **mails)
    linked = sender.span(PRODUCER, **invoices)
    consumer = sender.span(CONSUMER, after=SECOND, **invoices)
    consumer.links.add(trace_id=linked.trace_id, span_id=linked.span_id)
    sender.send("shop", [parent, linked])
    sender.send("mailer", [sender.span(CONSUMER, parent, after=4 * SECOND, **mails)])
    sender.send("billing", [consumer])
    pairs = [("shop", "mailer"), ("shop", "invoices"), ("invoices", "billing")]
    waited = f'{GRAPH}_messaging_system_seconds_sum{{server="mailer"}}'
    for state in fresh_and_flushed(server):
        assert edges(server) == {(*pair, "messaging_system"): 1 for pair in pairs}, state
        assert increase(server, waited, "client") == {("shop",): 3}, state


def test_the_wait_across_a_link_is_estimated_from_a_sample(server: Clew) -> None:
    sender, queue = Sender(server), {"messaging.destination.name": "invoices"}
    producers = [sender.span(PRODUCER, duration=SECOND, **queue) for _ in range(400)]
    consumers = [sender.span(CONSUMER, after=8 * SECOND, **queue) for _ in producers]
    for producer, consumer in zip(producers, consumers, strict=True):
        consumer.links.add(trace_id=producer.trace_id, span_id=producer.span_id)
    sender.send("shop", producers)
    sender.send("billing", consumers)
    for state in fresh_and_flushed(server):
        for suffix, selector, expected in [("count", "", 400), ("sum", '{server="billing"}', 400 * 7)]:
            query = f"increase({GRAPH}_messaging_system_seconds_{suffix}{selector}[1h])"
            response = server.get("/prometheus/api/v1/query", query=query).json()
            [series] = response["data"]["result"]
            assert (series["metric"]["client"], series["metric"]["server"]) == ("invoices", "billing"), state
            assert float(series["value"][1]) == pytest.approx(expected), state
            assert "is an estimate" in response["warnings"][0], state


def test_a_service_with_too_many_names_loses_only_its_own(server: Clew) -> None:
    sender = Sender(server)
    words = ["".join(sender.random.choices("ghijklmnopqrstuvwxyz", k=8)) for _ in range(1_500)]
    sender.send("noisy", [sender.span(SERVER, name=name) for name in [*words, *["GET /"] * 9]])
    sender.send("shop", [sender.span(SERVER, name=f"GET /item/{number}") for number in range(1_200)])
    sender.send("quiet", [sender.span(SERVER, name="GET /item/1")])
    for state in fresh_and_flushed(server):
        assert increase(server, CALLS, "service") == {("noisy",): 1_509, ("shop",): 1_200, ("quiet",): 1}, state
        assert increase(server, f'{CALLS}{{service="quiet"}}', "span_name") == {("GET /item/1",): 1}, state
        response = server.get("/prometheus/api/v1/query", query=f"sum by (span_name) (increase({CALLS}[1h]))").json()
        names = {series["metric"]["span_name"]: round(float(series["value"][1]))
                 for series in response["data"]["result"]}
        assert (names["GET /"], names["GET /item/*"], sum(names.values())) == (9, 1_200, 2_710), state
        replaced, dropped = response["warnings"]
        assert 'in "shop":' in replaced and 'in "noisy":' in dropped, state


def test_flushed_edges_follow_the_settings(clew: Start) -> None:
    server = clew("span_metrics.prefer_peer_address=true")
    sender = Sender(server)
    root = sender.span(SERVER)
    sender.send("shop", [root, sender.span(CLIENT, root, db__name="stock", server__address="pg-1")])
    server.flush()
    assert edges(server) == {("user", "shop", "virtual_node"): 1, ("shop", "pg-1", "database"): 1}


@pytest.mark.parametrize(("metric", "per_second"), [
    ("traces_spanmetrics_latency_bucket", 1),
    ("traces_span_metrics_duration_milliseconds_bucket", 1_000),
    (f"{GRAPH}_server_seconds_bucket", 1),
])
def test_quantiles_of_slow_requests_are_in_their_bucket(server: Clew, metric: str, per_second: int) -> None:
    sender = Sender(server)
    sender.send("shop", [sender.span(SERVER) for _ in range(8)])
    sender.send("reports", [sender.span(SERVER, after=-seconds * SECOND, duration=seconds * SECOND)
                            for seconds in (50, 2_400)])
    for quantile, seconds in [(0.85, 50), (0.95, 2_400)]:
        query = f"histogram_quantile({quantile}, sum by (le) (increase({metric}[2h])))"
        [series] = server.get("/prometheus/api/v1/query", query=query).json()["data"]["result"]
        assert seconds / 2 < float(series["value"][1]) / per_second < seconds * 2


def test_dimensions_and_buckets_outlive_the_spans(clew: Start) -> None:
    server = clew(*FAST, "compactor.window=1s", "span_metrics.dimensions=http.route,cloud.region",
                  "span_metrics.histogram_buckets=0.5,1m", "span_metrics.service_graph_histogram_buckets=30s")
    sender = Sender(server)
    slow = sender.span(SERVER, duration=40 * SECOND, http__route="/cart")
    sender.send("shop", [slow, sender.span(SERVER, http__route="/cart"), sender.span(SERVER)], cloud__region="eu")
    sender.send("shop", [sender.span(SERVER, http__route="/pay")], cloud__region="us")
    expected = {("/cart", "eu"): 2, ("", "eu"): 1, ("/pay", "us"): 1}
    for state in fresh_and_flushed(server):
        assert increase(server, CALLS, "http_route", "cloud_region") == expected, state
        assert increase(server, f"{GRAPH}_total", "http_route", "cloud_region") == expected, state
        assert increase(server, "traces_spanmetrics_latency_bucket", "le") == {("0.5",): 3, ("60",): 4, ("+Inf",): 4}
        assert increase(server, f"{GRAPH}_server_seconds_bucket", "le") == {("30",): 3, ("+Inf",): 4}
    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_for(lambda: {block["spans"] for block in blocks(server)} == {0}, "only rollups are left")
    query = f"sum by (http_route, cloud_region) (increase({CALLS}[3h]))"
    result = server.get("/prometheus/api/v1/query", query=query).json()["data"]["result"]
    assert {(series["metric"].get("http_route", ""), series["metric"]["cloud_region"]): round(float(series["value"][1]))
            for series in result} == expected


@pytest.mark.parametrize(("rule", "block_spans"), [("none", 1_000_000), ("50%", 1_000_000), ("50%", 40), ("50%", 1)])
def test_traceql_metrics_from_rollups_count_the_traces_that_sampling_dropped(
        clew: Start, rule: str, block_spans: int) -> None:
    # With one span per block, the last block of the merge has none.
    count = 201 if block_spans > 1 else 15
    server = clew(*FAST, "trace_horizon=2s",
                  "compactor.sampling.traces_per_hour_min=0", f"compactor.block_spans_max={block_spans}")
    sender = Sender(server)
    # Only merged blocks are sampled.
    for _ in range(3):
        sender.send("shop", [sender.span(SERVER) for _ in range(count // 3)])
        server.flush()
    rules = json.dumps({"rules": [f"keep {rule} after 4s"]}).encode()
    assert http("PUT", f"{server.url}/api/sampling", body=rules).status == 200
    wait_for(lambda: len(server.found_ids("{}", limit=count)) < count, "traces are dropped")
    minute = sender.start // SECOND // 60 * 60
    response = server.get("/api/metrics/query_range", q="{} | count_over_time() by (name) with(exemplars=false)",
                          step=60, start=minute - 600, end=minute + 600).json()
    assert sum(float(sample.get("value", 0)) for series in response["series"] for sample in series["samples"]) == count
    assert increase(server, CALLS, "service") == {("shop",): count}


@pytest.mark.own_server
def test_fsck_leaves_merged_rollups_alone(server: Clew) -> None:
    cached = server.data / "bucket" / "merged-rollups" / "other-tenant" / "1"
    cached.parent.mkdir(parents=True)
    cached.write_bytes(b"cached")
    checked = command(server, "fsck", "--verify", "--repair", "--data-dir", str(server.data))
    assert checked.returncode == 0 and "0 foreign" in checked.stdout, checked
