"""Which faults page, and which share an incident: a proxy in front of an application with a database."""

import collections
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from cluster import wait_until
from harness import Json, http
from ledger import CLIENT, SERVER, request, span
from watched_service import kinds, list_incidents, wait_judged

pytestmark = pytest.mark.own_server

REQUESTS_PER_MINUTE = 50
MINUTES, ONSET = 26, 21
STATEMENT = "SELECT * FROM order_items WHERE order_id = $1"


@dataclass
class Request:
    customer: str
    route: str
    version: str = "1.0"
    calls: int = 1
    query_ms: float = 5
    fails: bool = False


def watch(server: Any, fault: Callable[[Request], None], count: int, app_ms: float = 10) -> list[Json]:
    """Sends the minutes, in the last five of which `fault` changes each request. Returns the incidents."""
    rng, spans, first = random.Random(1), collections.defaultdict(list), int(time.time()) // 60 - MINUTES - 10

    def add(resource: tuple[str, str], parent: Any, start: float, ms: float, **fields: Any) -> Any:
        ids = (parent.trace_id, rng.randbytes(8), parent.span_id) if parent else (rng.randbytes(16), rng.randbytes(8))
        spans[resource].append(span(*ids, start=int(start * 1e6), duration=int(ms * 1e6), **fields))
        return spans[resource][-1]

    for minute in range(MINUTES):
        for number in range(REQUESTS_PER_MINUTE):
            each = Request(f"customer-{number % 25}", "GET /orders" if number % 2 else "GET /items")
            if minute >= ONSET:
                fault(each)
            proxy, app, start = ("proxy", "1"), ("app", each.version), (first + minute) * 60_000 + 500 + number * 1_000
            query_ms = each.query_ms * rng.uniform(0.9, 1.1)
            ms, status = app_ms * rng.uniform(0.9, 1.1) + query_ms, 2 * each.fails
            root = add(proxy, None, start, each.calls * (ms + 1) + 1, name=each.route, kind=SERVER, status=status,
                       customer__id=each.customer)
            for call in range(each.calls):
                at = start + call * (ms + 1)
                client = add(proxy, root, at, ms + 1, name="GET", kind=CLIENT, status=status)
                visit = add(app, client, at + 0.5, ms, name=each.route, kind=SERVER, status=status)
                add(app, visit, at + 1, query_ms, name="SELECT", kind=CLIENT, db__system="postgresql",
                    db__query__text=STATEMENT)
    body = b"".join(request(of, name, service__version=version).SerializeToString()
                    for (name, version), of in spans.items())
    headers = {**server.headers, "Content-Type": "application/x-protobuf"}
    assert http("POST", server.otlp_http, body, headers).status == 200
    wait_until(lambda: len(list_incidents(server)) >= count, "the incidents")
    wait_judged(server)
    return list_incidents(server)


def test_more_calls_page_like_any_other_delay(server: Any) -> None:
    def loop(each: Request) -> None:
        each.calls = 5

    (incident,) = watch(server, loop, 1, app_ms=400)
    assert (incident["causes"][0]["kind"], incident["severity"]) == ("more_calls", "page")


def test_a_slow_customer_pages_although_the_mean_hardly_moves(server: Any) -> None:
    def one_customer(each: Request) -> None:
        each.query_ms = 1_500 if each.customer == "customer-7" else each.query_ms

    (incident,) = watch(server, one_customer, 1)
    assert "customer-7" in incident["verdict"] and incident["severity"] == "page"


def test_two_faults_that_begin_together_are_two_incidents(server: Any) -> None:
    def both(each: Request) -> None:
        each.fails = each.route == "GET /items" and each.customer < "customer-2"
        each.query_ms = 900 if each.route == "GET /orders" else each.query_ms

    found = [[(cause["service"], cause["about"]) for cause in each["causes"]] for each in watch(server, both, 2)]
    assert sorted(found) == [[("app", "errors")], [("postgresql", "latency")]]


def test_a_post_mortem_has_the_release_and_the_whole_statement(server: Any) -> None:
    def release(each: Request) -> None:
        each.version, each.query_ms = "2.0", 900

    (incident,) = watch(server, release, 1)
    assert kinds(incident)[:2] == ["release", "onset"]
    markdown = server.get(f"/api/incidents/{incident['id']}", format="markdown").text
    assert "Release of app 1.0 -> 2.0" in markdown
    assert f'`"{STATEMENT}"`' in markdown and "`*`" not in markdown
