"""Queries see log records as events, wherever the record and its span are stored."""

import json
import random
import uuid
from collections.abc import Callable
from typing import Any

import pytest

from cluster import Cluster, wait_until
from harness import Clew, Json, assert_ok, free_ports, http, run_clew
from logged_traces import RANGE, SEVERITIES, START, nanos, record, send, send_failure, span
from otlp_json import key_values, post

STACK = "".join(f"\tat shop.Gateway.charge(Gateway.java:{line})\n" for line in range(12))
FILTERS = [
    '"card declined"', '!"card declined"', '"card declined" && "retrying"', '"order 17"', '"Rückgabe"',
    'status = error && event.level = "WARN"', 'event.level = "WARN" && event.message =~ ".*declined.*"',
    '(event.level = "ERROR" || status = error) && event.message = "retrying"', 'event.level != "INFO"',
    "event.level = nil", 'span.url =~ ".*/1/.*" && event.level = "INFO"', 'event.* = "WARN"',
    'rootName = "op1" && event:name = "log"', 'event.level = "ERROR" } >> { "retrying"', "status = error",
]


def get(server: Clew, path: str, **parameters: Any) -> Json:
    return server.get_json(path, **{**RANGE, **parameters})


def matches(server: Clew, query: str, **parameters: Any) -> list[tuple[int, int]]:
    traces = get(server, "/api/search", q=query, **{"limit": 500, **parameters})["traces"]
    return [(int(trace["traceID"], 16), trace["spanSets"][0]["matched"]) for trace in traces]


def counts(server: Clew, query: str, **parameters: Any) -> Json:
    series = get(server, "/api/metrics/query", q=query, **parameters)["series"]
    return {json.dumps(each["labels"]): each["value"] for each in series if each.get("value")}


def values(server: Clew, tag: str, query: str) -> set[str]:
    return {each["value"] for each in get(server, f"/api/v2/search/tag/{tag}/values", q=query).get("tagValues", [])}


def exported(server: Clew, query: str) -> list[tuple[str, str, int]]:
    rows = map(json.loads, server.get("/api/export", q=query, format="jsonl", **RANGE).text.splitlines())
    return sorted((row["trace_id"], row["span_id"], len(row["events"])) for row in rows)


@pytest.fixture(scope="module")
def twins(shared_server: Clew) -> tuple[Clew, Clew]:
    logged, inline = (shared_server.as_tenant(uuid.uuid4().hex) for _ in range(2))
    fill_twins(logged, inline, logged.flush)
    return logged, inline


def fill_twins(logged: Clew, inline: Clew, flush: Callable[[], None]) -> None:
    """One tenant gets spans and records in three flushes and a head. In the other, the records are events."""
    rng, sources, whole = random.Random(1), [[], [], [], []], []
    for trace in range(1, 161):
        spans = {number: span(trace, number, status={"code": rng.choice([0, 0, 2])},
                              attributes=key_values({"url": f"{STACK}/{trace % 3}/"}),
                              events=[{"name": "own", "attributes": key_values({"message": "retrying"})}]
                              if trace % 7 == 0 else [])
                 for number in range(1 + (trace % 11 == 0), 4)}
        events = {number: list(each["events"]) for number, each in spans.items()}
        # Some traces are not sampled, and no trace has a fourth span.
        items = list(spans.values()) if trace % 13 else []
        for millis, number in enumerate(sorted(rng.choices([2, 3, 4], k=rng.randrange(5))), 10):
            level = rng.choice(list(SEVERITIES))
            body = rng.choice(["Card declined", "retrying", f"{STACK}order {trace % 20}", {"why": ["Rückgabe"]}])
            items.append(record(trace, number, millis, level, body))
            attributes = key_values({"level": level, "message": body, "log.severity_number": SEVERITIES[level]})
            events.get(number, events[min(events)]).append({"name": "log", "attributes": attributes})
        whole += [{**each, "events": events[number]} for number, each in spans.items() if trace % 13]
        home = rng.randrange(1, 4)
        for item in items + rng.sample(items, len(items) // 6):
            sources[home if trace % 2 or rng.random() < 0.7 else rng.randrange("body" not in item, 4)].append(item)
    for items in sources:
        flush()
        # Within one request, an equal record would be no retry.
        send(logged, *(item for at, item in enumerate(items) if item not in items[:at]))
        send(logged, *items[:1])
    send(inline, *whole)


@pytest.mark.parametrize("condition", FILTERS)
def test_records_match_like_events(twins: tuple[Clew, Clew], condition: str) -> None:
    assert_same_matches(*twins, condition)


@pytest.mark.long
@pytest.mark.parametrize("split_set_max", [2, 16384])
def test_a_growing_cluster_matches_the_same(clew: Callable[..., Clew], server: Clew, split_set_max: int) -> None:
    cluster = Cluster(clew, settings=[f"querier.split_set_max={split_set_max}", "metastore.shards=2"])
    root, shard_counts = cluster.nodes[0], iter([None, None, 4, None])
    cluster.wait_healthy()
    root.wait_formed()

    def flush() -> None:
        cluster.flush()
        if count := next(shard_counts):
            assert run_clew("cluster", "shards", str(count), "--addr", root.rpc_addr).returncode == 0
            wait_until(lambda: [shard["healthy"] for shard in cluster.status()["shards"]] == [True] * count, "shards")
    fill_twins(root, server, flush)
    for number, condition in enumerate(FILTERS):
        assert_same_matches(cluster.nodes[number % 3], server, condition)
    assert any(node.metric("clew_querier_shard_groups_total") for node in cluster.nodes) == (split_set_max == 2)


def assert_same_matches(logged: Clew, inline: Clew, condition: str) -> None:
    # Only pages have links, which keeps the index from deciding.
    query, decoded = f"{{ {condition} }}", f'{{ !(link.a = 1) && {condition} }}'
    assert matches(inline, decoded)
    for page in ({}, {"limit": 3}, {"limit": 3, "start": START + 20, "end": START + 90}):
        assert matches(logged, query, **page) == matches(inline, query, **page) == matches(inline, decoded, **page)
    for stage in (" | count_over_time() by (name)", " | count_over_time() by (event.level)"):
        assert counts(logged, query + stage) == counts(inline, query + stage) == counts(inline, decoded + stage)
    assert values(logged, "event.message", query) == values(inline, "event.message", decoded)
    assert exported(logged, query) == exported(inline, decoded)


@pytest.mark.parametrize("query", ["", "{ status = error }"])
def test_tags_include_those_of_records(twins: tuple[Clew, Clew], query: str) -> None:
    logged, inline = twins
    assert values(logged, "event.level", query) == set(SEVERITIES)
    assert values(logged, "name", query) == {"op1", "op2", "op3"}
    path = "/api/v2/search/tags"
    assert get(logged, path, q=query)["scopes"] == get(inline, path, q=query)["scopes"]


def test_a_record_after_the_range_counts_for_its_span(server: Clew) -> None:
    send(server, span(1), span(2))
    server.flush()
    send(server, record(1, 1, 400_000, "WARN", "late"), record(2, 1, 400_000, "WARN", "late"),
         span(2, 2, startTimeUnixNano=nanos(400, 0), endTimeUnixNano=nanos(401, 0)))
    server.flush()
    assert list(counts(server, '{ "late" } | count_over_time()', end=START + 60).values()) == [2]
    assert matches(server, '{ "late" }', end=START + 60) == [(2, 1), (1, 1)]


def test_counts_over_events_decode_no_span(server: Clew) -> None:
    items = []
    for trace in range(1, 201):
        stack = key_values({"exception.stacktrace": ("ReadTimeout\n" if trace % 5 == 0 else "Refused\n") + STACK})
        items += [span(trace, events=[{"name": "exception", "attributes": stack}]), span(trace, 2),
                  record(trace, 2, 9, "WARN", "failed", attributes=stack), record(trace, 2, 8, "INFO", "started")]
    send(server, *items)
    timeout = 'event.exception.stacktrace =~ "(?i).*timeout.*"'
    for _ in ("head", "block"):
        for condition, expected in [(timeout, 80), (f'event:name = "exception" && {timeout}', 80), ('"timeout"', 80),
                                    (f'event.level = "WARN" && {timeout}', 40),
                                    (f'event.level = "INFO" && {timeout}', 0)]:
            found = get(server, "/api/metrics/query", q=f"{{ {condition} }} | count_over_time()")
            assert sum(each.get("value", 0) for each in found["series"]) == expected, condition
            assert int(found["metrics"].get("inspectedBytes", 0)) == 0, condition
        server.flush()
    decoded = get(server, "/api/metrics/query", q='{ "timeout" && !(link.a = 1) } | rate()')
    assert int(decoded["metrics"]["inspectedBytes"]) > 0


@pytest.mark.parametrize("is_old_format", [False, True])
def test_phrases_look_into_maps_and_escapes(server: Clew, clew: Callable[..., Clew], is_old_format: bool) -> None:
    server = clew(env={"FAILPOINTS": "flush::old_index=return"}) if is_old_format else server
    texts = [json.dumps("Rückgabe"), STACK + json.dumps(json.dumps("RÜCKGABE")), ["plain", {"text": "Rückgabe"}],
             [{"parts": [{"content": STACK + "die Rückgabe"}]}], {"Rückgabe": json.dumps("Röckgabe")}]
    twice = {"name": "e", "attributes": key_values({"try": 1}) + key_values({"try": 2})}
    send(server, *(span(trace, attributes=key_values({"messages": text})) for trace, text in enumerate(texts, 1)),
         span(6, events=[{"name": "e", "attributes": key_values({"content": {"text": "Rückgabe"}})}, twice]))
    for _ in ("head", "block"):
        assert [trace for trace, _ in matches(server, '{ "Rückgabe" }')] == [6, 4, 3, 2, 1]
        assert list(counts(server, '{ "rückgabe" } | count_over_time()').values()) == [5]
        for unmatched in ('span.messages =~ ".*Rückgabe.*"', "event.try = 2"):
            assert counts(server, f"{{ {unmatched} }} | count_over_time()") == {}
        server.flush()


def test_every_reader_shows_the_records_in_order(server: Clew) -> None:
    trace, tenant = send_failure(server), server.headers["x-scope-orgid"]
    printed = run_clew("trace", trace, "--url", server.url, "--tenant", tenant).stdout
    assert [line.split()[2] for line in printed.splitlines()[-3:]] == ["INFO", "WARN", "ERROR"]
    assert "shop: charge failed: Declined: no funds" in printed and "\x1b" not in printed
    for arguments in ({}, {"logs": True}):
        call = {"name": "trace_outline", "arguments": {"trace_id": trace, **arguments}}
        result = post(server, server.url + "/api/mcp",
                      {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call})
        assert [log["level"] for log in json.loads(result["result"]["content"][0]["text"])["logs"]] == list(SEVERITIES)


def test_an_export_is_imported_with_each_record_once(server: Clew) -> None:
    outline = f"/api/v2/traces/{send_failure(server)}/outline"
    logs = get(server, outline, logs="true")["logs"]
    assert [log["message"] for log in logs["records"]] == ['{"cart":7}', "slow \x1b[2J", "charge failed"]
    file = server.get("/api/export", q="{}", format="otlp-json", **RANGE).body
    for target in (server.as_tenant(uuid.uuid4().hex), server):
        headers = {"Content-Type": "application/octet-stream", **target.headers}
        assert_ok(http("POST", target.url + "/api/import", file, headers), "import")
        assert get(target, outline, logs="true")["logs"] == logs
        assert matches(target, '{ event.level = "WARN" }') == [(1, 1)]


def test_tempo_and_jaeger_report_the_cap(clew: Callable[..., Clew]) -> None:
    ports = dict(zip(("query", "grpc", "thrift_http"), free_ports(3), strict=True))
    addresses = [f"jaeger.{name}_addr=127.0.0.1:{port}" for name, port in ports.items()]
    server = clew("trace_logs_max=2", "jaeger.enabled=true", *addresses)
    trace = send_failure(server)
    [jaeger] = http("GET", f"http://127.0.0.1:{ports['query']}/api/traces/{trace}").json()["data"]
    assert [len(each["logs"]) for each in jaeger["spans"]] == [1, 1]
    tempo = [server.get(f"/api/v2/traces/{trace}{path}").json()["message"] for path in ("", "/outline")]
    assert all("1 log record was dropped" in notice for notice in [jaeger["warnings"][0], *tempo])


@pytest.mark.parametrize("key", ["event.name", "otel.event.name"])
def test_an_attribute_names_a_record(server: Clew, key: str) -> None:
    send(server, span(1), record(1, 1, 5, "INFO", "hello", attributes=key_values({key: "gen_ai.choice"})))
    assert len(matches(server, '{ event:name = "gen_ai.choice" }')) == 1
