"""Error groups use log records, and are counted in rollups."""

import random
import time
from typing import Any

import pytest
from opentelemetry.proto.trace.v1.trace_pb2 import Span

from checkpoints import READS, wait_summed
from cluster import wait_until
from compaction import blocks, command, stored_spans
from feature_levels import OLD_RULES
from harness import Clew, Start, http
from ledger import Ledger, attribute, request, span
from log_records import record, send
from sampling import sampled

INFO, WARN, ERROR = 9, 13, 17


class Requests:
    """Failed requests of one endpoint, in a window of ten minutes."""

    def __init__(self, server: Clew) -> None:
        self.server, self.random = server, random.Random(1)
        self.end = int(time.time()) // 60 * 60 - 60
        self.window = {"start": self.end - 600, "end": self.end}

    def new(self, minutes_ago: int = 1, **options: Any) -> Span:
        start = (self.end - 60 * minutes_ago) * 10**9 + self.random.randrange(10**10)
        return span(self.random.randbytes(16), self.random.randbytes(8), start=start, **{"status": 2, **options})

    def thrown(self, message: str, stack: str = "", **options: Any) -> Span:
        failed = self.new(**options)
        values = {"exception.type": "Error", "exception.message": message, "exception.stacktrace": stack}
        failed.events.add(name="exception", attributes=[attribute(*pair) for pair in values.items()])
        return failed

    def send(self, spans: list[Span], **resource: str) -> None:
        assert Ledger(self.server).send(request(spans, **resource))

    def log(self, spans: list[Span], text: str, severity: int = ERROR, **exception: str) -> None:
        values = [{"key": f"exception.{key}", "value": {"stringValue": value}} for key, value in exception.items()]
        records = [record(text, traceId=each.trace_id.hex(), spanId=each.span_id.hex(), severityNumber=severity,
                          timeUnixNano=each.start_time_unix_nano + 1, attributes=values) for each in spans]
        assert send(self.server, *records).status == 200

    def groups(self, **parameters: Any) -> list[dict[str, Any]]:
        return self.server.get_complete("/api/errors", **self.window, **parameters)["groups"]

    def counts(self, field: str = "message", **parameters: Any) -> list[tuple[Any, int]]:
        return sorted((group[field], group["count"]) for group in self.groups(**parameters))

    def assert_queries_find_their_spans(self) -> None:
        for group in self.groups():
            assert len(self.server.found_ids(group["query"], limit=500, **self.window)) == group["count"], group


def test_the_message_that_only_failing_requests_log_names_their_group(server: Clew) -> None:
    requests = Requests(server)
    good = [requests.new(status=0) for _ in range(5)]
    declined, empty = ([requests.new(http__status_code=500) for _ in range(count)] for count in (3, 4))
    for each in declined:
        each.status.message = "Internal Server Error"
    requests.send(good + declined + empty)
    requests.log(good + declined + empty[:2], "this API is deprecated", WARN)
    requests.log(declined, "card 4242 declined")
    requests.log(empty, "the cart is empty", INFO)
    assert requests.counts() == [("card * declined", 3), ("the cart is empty", 4)]
    requests.assert_queries_find_their_spans()


def test_full_names_in_a_message_make_one_group(server: Clew) -> None:
    requests = Requests(server)
    names = [f"{first} {middle}{first[0]}{last}" for first in ("Ann", "Bo", "Émile", "Wei", "Olu")
             for middle, last in (("", "ee"), ("", "ones"), ("van der ", "erg"), ("", "ay"))]
    requests.send([requests.thrown(f"the account of {name} is locked") for name in names]
                  + [requests.thrown("the account service is down") for _ in range(3)])
    assert requests.counts(limit=5) == [("the account of * is locked", 20), ("the account service is down", 3)]
    requests.assert_queries_find_their_spans()


@pytest.mark.parametrize("checkpoints", [False, True])
def test_a_logged_exception_names_its_group_wherever_it_is_stored(clew: Start, checkpoints: bool) -> None:
    server = clew("metastore.shards=1", "compactor.fan_in=4", "compactor.poll_interval=200ms",
                  f"querier.merge_rollups_above={int(checkpoints)}")
    requests = Requests(server)
    early, along, late = ([requests.new(http__status_code=500) for _ in range(count)] for count in (2, 3, 4))

    def log(spans: list[Span]) -> None:
        requests.log(spans, "failed", type="TypeError", message="no card")
        requests.log(spans, "retrying", WARN, type="Handled")

    def check(*expected: tuple[str, int]) -> None:
        assert requests.counts("exception_type") == list(expected)
        server.flush()
        assert requests.counts("exception_type") == list(expected)
        if checkpoints:
            wait_summed(server)
        assert requests.counts("exception_type") == list(expected)

    log(early + along)
    requests.send(along + late)
    check(("HTTP 500", 4), ("TypeError", 3))
    requests.send(early + along[:1])
    check(("HTTP 500", 4), ("TypeError", 5))
    log(late[:3] + early)
    check(("HTTP 500", 1), ("TypeError", 8))
    requests.send([requests.new(status=0)])
    server.flush()
    wait_until(lambda: len(blocks(server)) == 1, "a merge")
    assert requests.counts("exception_type") == [("HTTP 500", 1), ("TypeError", 8)]
    assert (server.metric(READS) > 0) == checkpoints
    assert http("POST", f"{server.url}/api/deletions?traceID={early[0].trace_id.hex()}").status == 200
    assert requests.counts("exception_type") == [("HTTP 500", 1), ("TypeError", 7)]


def test_counts_outlive_spans_but_messages_do_not(clew: Start) -> None:
    server = clew(*sampled("keep 10% after 4s", least=0), "compactor.fan_in=2")
    requests = Requests(server)
    logged = [requests.new() for _ in range(100)]
    requests.log(logged, "failed", type="Error", message="logged secret")
    server.flush()
    requests.send(logged + [requests.thrown("thrown secret") for _ in range(200)])
    server.flush()
    ids = requests.counts("id")

    wait_until(lambda: stored_spans(server) < 100, "sampling")
    assert (requests.counts(), requests.counts("id")) == ([("logged secret", 100), ("thrown secret", 200)], ids)
    examples = [each for group in requests.groups() for each in group["examples"]]
    assert {server.get(f"/api/traces/{each['trace_id']}").status for each in examples} == {200}

    assert command(server, "tenant", "set", blocks(server)[0]["tenant"], "--retention", "1s").returncode == 0
    wait_until(lambda: stored_spans(server) == 0, "the spans expire")
    response = server.get("/api/errors", start=requests.end - 7200, end=requests.end)
    groups = response.json()["groups"]
    assert sorted((group["id"], group["count"]) for group in groups if group["unavailable"]) == ids
    assert b"secret" not in response.body


def test_failures_from_before_the_upgrade_are_in_the_same_groups(clew: Start) -> None:
    server = clew(run=False).start(env=OLD_RULES)
    requests = Requests(server)
    requests.send([requests.thrown("old", minutes_ago=8), requests.thrown("seen before", minutes_ago=300)])
    [(old_id, _)] = requests.counts("id")
    server.flush()
    server.stop()
    server.start()
    requests.send([requests.thrown("old", minutes_ago=ago) for ago in (8, 1)] + [requests.thrown("seen before")])
    assert (old_id, 3) in requests.counts("id")
    assert requests.counts("new") == [(False, 1), (True, 3)]
