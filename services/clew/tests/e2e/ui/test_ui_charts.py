"""What every chart offers, and the page of the release gate, in a real browser."""

from collections.abc import Callable
from typing import Any
from urllib.parse import quote

import pytest

from cluster import wait_until
from harness import Clew, Start
from json_requests import send
from ledger import CONSUMER, PRODUCER
from service_hour import Hour
from watched_service import list_incidents

MARKER = "<img src=x> flag"
QUEUE = {"messaging__system": "kafka", "messaging__destination__name": "orders"}


@pytest.fixture(scope="module")
def shop(clew_of_module: Start) -> Clew:
    """Both services get version 2. That of `api` fails half of its 200 requests, and that of `worker` none."""
    server = clew_of_module()
    hour = Hour(server)
    for minute in range(15, 60):
        resource = (("service.version", "2" if minute >= 50 else "1"),)
        for number in range(20):
            served = hour.add("api", minute=minute, name="POST /orders", ms=20 + number % 3, resource=resource,
                              status=2 * (minute >= 50 and number % 2))
            sent = hour.add("api", served, kind=PRODUCER, ms=1, resource=resource, **QUEUE)
            hour.add("worker", sent, kind=CONSUMER, after_ms=100, resource=resource, **QUEUE)
    hour.send()
    assert send(server, "PUT", "/api/slos/orders", {"service": "api", "target": 99.9}).status == 200
    assert send(server, "PUT", "/api/markers/flag", {"text": MARKER, "type": "flag", "time": "now-6m"}).status == 200
    return server


def values(server: Clew, query: str) -> list[float]:
    return sorted(series["value"] for series in server.get_json("/api/metrics/query", q=query, since="2h")["series"])


def test_every_chart_shows_changes_and_can_be_saved_or_alert(shop: Clew, use: Callable[..., Any]) -> None:
    [incident] = wait_until(lambda: list_incidents(shop), "an incident")
    [group] = shop.get_json("/api/errors")["groups"]
    pages = {
        "search": "search",
        "histogram": "search?q=" + quote("{ } | histogram_over_time(duration)"),
        "service": "service/api",
        "queue": "service/orders?kind=queue",
        "errors": f"errors?service=api&group={group['id']}",
        "diagnose": "diagnose",
        "incident": f"incidents/{incident['id']}",
        "slo": "slos/orders?service=api",
        "usage": "usage",
        "board": "boards/search",
    }
    drafts = use("charts", shop, pages=pages, marker=MARKER)

    for query in {query for of_page in drafts.values() for query in of_page}:
        answer = send(shop, "PUT", "/api/alert-rules/draft?dry_run=true", {"query": query})
        assert answer.status == 200, (len(query), query, answer)
    assert drafts["histogram"] == ["{ } | quantile_over_time(duration, .99) > 0"]

    def saved(board: str) -> list[list[float]]:
        return [values(shop, panel["query"]) for panel in shop.get_json(f"/api/boards/{board}")["panels"]]

    share = 100 / 900
    assert saved("errors") == [[100], [100]]
    assert saved("slo") == [[pytest.approx(share)], [pytest.approx(share / 0.001)]]
    assert saved("diagnose") == saved("incident") == [[pytest.approx(share)]]
    assert saved("usage") == [pytest.approx([900 / 7_200, 1_800 / 7_200], rel=0.02)]
    assert saved("queue")[0] == [pytest.approx(900 / 7_200, rel=0.02)]


def test_a_diagnosis_lists_the_markers_before_its_time_range(shop: Clew, use: Callable[..., None]) -> None:
    use("diagnosis", shop, marker=MARKER)


def test_the_release_check_shows_each_verdict(shop: Clew, use: Callable[..., None]) -> None:
    use("release_check", shop)
