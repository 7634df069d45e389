"""A search for a value reads few blocks, and finds what it would find without value indexes."""

import contextlib
import json
import threading
import time

import pytest

from cluster import wait_until, when_complete
from compaction import blocks, wait_for_deletions
from faulty_store import FaultyStore
from harness import run_clew
from ledger import Ledger, request, span
from logged_traces import send as send_json
from otlp_json import key_values
from stores import moto, s3_settings

SECOND, DAY = 10**9, 86_400
DAYS, ORDERS_PER_DAY = 12, 20
NOW = int(time.time())
RANGE = {"start": NOW - 13 * DAY, "end": NOW}

# Merges leave about one block for each day.
SETTINGS = ["metastore.shards=1", "compactor.fan_in=2", "compactor.levels=1",
            f"compactor.block_spans_max={ORDERS_PER_DAY}",
            "compactor.window=3650d", "compactor.cpu_share=1", "compactor.poll_interval=100ms",
            "compactor.deletion_delay=0s", "compactor.grace=11s", "querier.view_age_max=1s",
            "querier.query_timeout=10s", "querier.query.search_range_max=13d"]
INDEX_READS = 'clew_querier_value_index_reads_total{outcome="ok"}'


def trace_id(order):
    return (order + 1).to_bytes(16, "big")


def send_day(server, day):
    """Flushes the orders from `day * ORDERS_PER_DAY` on."""
    start, spans, records = (NOW - (DAYS - day) * DAY) * SECOND, [], []
    for order in range(day * ORDERS_PER_DAY, (day + 1) * ORDERS_PER_DAY):
        root = span(trace_id(order), b"root-001", name="checkout", start=start + order * SECOND, order__number=order,
                    order__id=f"ord-{order}", url__full=f"https://shop.test/pay?cart=c{order:09}&step=2")
        root.events.add(name="coupon").attributes.extend(span(b"", b"", code=f"save-{order}").attributes)
        spans.append(root)
        records.append({"traceId": trace_id(order).hex(), "spanId": b"root-001".hex(), "severityNumber": 9,
                        "timeUnixNano": start + order * SECOND, "attributes": key_values({"parcel": f"p{order}"}),
                        "body": {"stringValue": f"sent invoice {7_000_000_000 + order}"}})
    assert Ledger(server).send(request(spans, k8s__pod__name=f"pod-{day}"))
    send_json(server, *records)
    server.flush()


def index_objects(server):
    return [path for path in (server.data / "bucket/trace-index/values").rglob("*") if path.is_file()]


def restart(server):
    server.stop()
    server.start()
    when_complete(lambda: server.trace_spans("ff" * 16))


def search(server, query):
    """The orders, and the most blocks that one step has read."""
    response = server.search(query, **RANGE, limit=100, explain="true")
    orders = sorted(int(trace["traceID"], 16) - 1 for trace in response["traces"])
    return orders, max(step["places"] for step in response["explain"]["steps"])


def load(server):
    for day in range(DAYS):
        send_day(server, day)
    wait_for_merges(server)
    return server


def wait_for_merges(server):
    wait_until(lambda: sum(block["level"] == 0 for block in blocks(server)) < 2, "the merges")


def wait_for_indexes(server):
    wait_for_merges(server)
    wait_until(lambda: search(server, '{ span.order.id = "none" }')[1] <= 3, "the indexes")


@pytest.fixture(scope="module")
def shop(clew_of_module):
    server = load(clew_of_module(*SETTINGS))
    # Order 45 continues in a later block, without any of its values.
    late = span(trace_id(45), b"late-001", b"root-001", name="ship", start=(NOW - (DAYS - 2) * DAY + 50) * SECOND)
    assert Ledger(server).send(request([late], "warehouse"))
    server.flush()
    wait_for_indexes(server)
    return server


@pytest.mark.parametrize(("query", "orders"), [
    ('{ span.order.id = "ord-45" }', [45]),
    ('{ .order.id = "ord-45" || .order.id = "ord-101" }', [45, 101]),
    ('{ span.order.id = "ord-8123" }', []),
    ("{ span.order.number = 45 }", [45]),
    ("{ span.order.number = 45.0 }", [45]),
    ('{ any.order.number = 45 || any.order.number = "45" || event.order.number = 45 }', [45]),
    ('{ resource.k8s.pod.name = "pod-2" }', list(range(40, 60))),
    ('{ resource.service.name = "none" }', []),
    ('{ event.code = "save-45" }', [45]),
    ('{ event.parcel = "p45" }', [45]),
    ('{ "C000000045" }', [45]),
    ('{ "7000000045" }', [45]),
    ('{ "invoice 7000000045" && span.order.number = 45 }', [45]),
    ('{ "7000008123" }', []),
    ('{ span.order.id = "ord-45" } > { name = "ship" }', [45]),
    ('{ span.order.id = "ord-45" } && { resource.service.name = "warehouse" }', [45]),
    ('{ span.order.id = "ord-46" } && { resource.service.name = "warehouse" }', []),
])
def test_a_value_is_found_in_few_blocks(shop, query, orders):
    found, searched = search(shop, query)
    assert found == orders
    assert searched < DAYS and shop.metric(INDEX_READS) > 0


def test_a_found_trace_has_its_spans_from_other_blocks(shop):
    [trace] = shop.search('{ span.order.id = "ord-45" }', **RANGE)["traces"]
    assert sorted(trace["serviceStats"]) == ["shop", "warehouse"]


def test_metrics_exports_and_deletions_find_a_value(shop):
    query = '{ span.order.id = "ord-45" || span.order.id = "ord-101" }'
    counted = shop.get("/api/metrics/query", q=f"{query} | count_over_time()", **RANGE, explain="true")
    assert counted.json()["series"][0]["value"] == 2
    assert "find traces by value index" in [step["step"] for step in counted.json()["explain"]["steps"]], counted.text
    exported = shop.get("/api/export", q=query, **RANGE, whole_traces="true")
    assert sorted(json.loads(line)["name"] for line in exported.text.splitlines()) == ["checkout", "checkout", "ship"]
    would = run_clew("delete", "--url", shop.url, "--query", query, "--dry-run")
    assert "would delete 2 traces" in would.stdout, would


def test_names_and_values_of_a_long_range_come_from_summaries(shop):
    def listed(path, **within):
        response = shop.get(path, **{**RANGE, **within}).json()
        assert int(response["metrics"].get("inspectedBytes", 0)) < sum(block["bytes"] for block in blocks(shop)) / 3
        return response

    restart(shop)
    scopes = {scope["name"]: scope["tags"] for scope in listed("/api/v2/search/tags")["scopes"]}
    assert scopes["span"] == ["order.id", "order.number", "url.full"] and "code" in scopes["event"]
    pods = listed("/api/v2/search/tag/resource.k8s.pod.name/values", start=NOW - 9 * DAY - 3_600)["tagValues"]
    assert {each["value"] for each in pods} == {f"pod-{day}" for day in range(3, DAYS)}


def test_only_a_search_for_a_value_may_exceed_the_longest_range(shop):
    assert shop.get("/api/search", q='{ resource.service.name = "shop" }', since="14d").status == 400
    assert shop.get("/api/search", q='{ span.order.id = "ord-1" }', since="14d").status == 200
    recent = run_clew("search", "--url", shop.url, "--since", "1h", "order.id=ord-45")
    assert "leave out --since" in recent.stderr, recent
    assert trace_id(45).hex() in run_clew("search", "--url", shop.url, "order.id=ord-45").stdout


def test_a_missing_or_damaged_index_only_costs_time(clew):
    server = load(clew(*SETTINGS))
    wait_for_indexes(server)
    server.stop()
    for path in index_objects(server):
        path.unlink()
    server.roles = ["distributor", "ingester", "metastore", "querier"]
    server.start()
    assert when_complete(lambda: search(server, '{ span.order.id = "ord-45" }'))[0] == [45]

    server.roles = ()
    restart(server)
    wait_for_indexes(server)
    server.errors_expected = True
    server.stop()
    damaged = index_objects(server)
    for path in damaged:
        path.write_bytes(bytes(path.stat().st_size))
    server.start()
    assert when_complete(lambda: search(server, '{ span.order.id = "ord-45" }'))[0] == [45]
    assert len(server.get("/api/v2/search/tag/resource.k8s.pod.name/values", **RANGE).json()["tagValues"]) == DAYS
    wait_until(lambda: not any(path.exists() for path in damaged), "the deletion of the damaged indexes")
    wait_for_indexes(server)
    found, searched = search(server, '{ span.order.id = "ord-45" }')
    assert found == [45] and searched < DAYS


def test_deleted_values_leave_the_indexes(clew):
    server = load(clew(*SETTINGS))
    wait_for_indexes(server)
    before = set(index_objects(server))
    query = '{ resource.k8s.pod.name = "pod-2" && .order.number != 40 }'
    done = run_clew("delete", "--url", server.url, "--query", query)
    assert "deleted 19 traces" in done.stdout, done
    wait_for_deletions(server)
    assert before - set(index_objects(server)), "the index with that day is replaced"
    assert search(server, '{ resource.k8s.pod.name = "pod-2" }')[0] == [40]
    orders = server.get("/api/v2/search/tag/span.order.id/values", **RANGE, limit=1_000).json()["tagValues"]
    assert len(orders) == DAYS * ORDERS_PER_DAY - 19


def test_a_search_that_runs_out_of_time_goes_on_with_its_cursor(clew):
    with contextlib.closing(moto()) as store, contextlib.closing(FaultyStore(store.port)) as proxy:
        server = clew(*s3_settings(proxy.port, "/slow"), "metastore.shards=1", "querier.query_timeout=8s",
                      "querier.query.search_range_max=0s", roles=["distributor", "ingester", "metastore", "querier"])
        server.errors_expected = True
        send_day(server, 0)
        [oldest] = {block["object"] for block in blocks(server)}
        # Enough traces that the search starts without the oldest block.
        start = (NOW - 3_600) * SECOND
        spans = [span(trace_id(1_000 + n), b"root-001", start=start + n, name="health" if n else "checkout")
                 for n in range(5_000)]
        assert Ledger(server).send(request(spans))
        server.flush()
        restart(server)

        is_released = threading.Event()
        proxy.denies = lambda asked: oldest in asked.path and not is_released.wait(60)
        query = '{ name =~ "check.*" }'
        first = server.get("/api/search", q=query, **RANGE, limit=30).json()
        is_released.set()
        assert first["status"] == "PARTIAL" and "older traces" in first["message"], first
        assert (NOW - DAYS * DAY) * SECOND < int(first["searchedAfterUnixNano"]) < start
        assert [int(trace["traceID"], 16) - 1 for trace in first["traces"]] == [1_000]
        rest = when_complete(lambda: server.search(query, **RANGE, limit=30, cursor=first["nextCursor"]))
        assert [int(trace["traceID"], 16) - 1 for trace in rest["traces"]] == list(reversed(range(ORDERS_PER_DAY)))
        assert "searchedAfterUnixNano" not in rest


def test_the_indexed_alternatives_of_a_slow_search_answer_alone(clew):
    with contextlib.closing(moto()) as store, contextlib.closing(FaultyStore(store.port)) as proxy:
        server = load(clew(*SETTINGS, *s3_settings(proxy.port, "/indexed")))
        server.errors_expected = True
        # A block that no index has yet is read by every search, so it must not be the one that hangs.
        wait_until(lambda: search(server, '{ span.order.id = "ord-45" }') == ([45], 1), "an index of every block")
        newest = max((block for block in blocks(server) if block["level"] > 0 and block["spans"] > 0),
                     key=lambda block: int(block["startUnixNano"]))
        restart(server)

        is_released, query = threading.Event(), '{ span.order.id = "ord-45" || span.url.full =~ ".*c0+46&.*" }'
        proxy.denies = lambda asked: newest["object"] in asked.path and not is_released.wait(60)
        part = server.search(query, since="14d")
        is_released.set()
        assert [int(trace["traceID"], 16) - 1 for trace in part["traces"]] == [45]
        assert part["status"] == "PARTIAL" and "only match span.url.full =~" in part["message"], part
        whole = when_complete(lambda: server.search(query, {"X-Clew-Allow-Partial": "false"}, since="14d"))
        assert [int(trace["traceID"], 16) - 1 for trace in whole["traces"]] == [46, 45]
