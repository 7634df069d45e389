"""Health and diagnoses compare with the same time yesterday and last week."""

import random
import time
from typing import Any

import pytest

from harness import http
from ledger import request, span

DAY = 24 * 60


class Checkout:
    """Ten requests a minute. Minutes count backwards from `end`."""

    def __init__(self, server: Any) -> None:
        self.server, self.random, self.end = server, random.Random(1), int(time.time()) // 60 * 60 - 60

    def send(self, days_ago: int, ms: int, minutes: range = range(-80, 90)) -> None:
        starts = [self.end - 60 * (days_ago * DAY + ago) + second for ago in minutes for second in range(1, 11)]
        spans = [span(self.random.randbytes(16), self.random.randbytes(8), name="POST /pay", start=start * 10**9,
                      duration=(ms + self.random.randrange(20)) * 10**6) for start in starts]
        headers = {**self.server.headers, "Content-Type": "application/x-protobuf"}
        response = http("POST", self.server.otlp_http, request(spans, "checkout").SerializeToString(), headers)
        assert response.status == 200, response

    def get(self, path: str, **parameters: object) -> dict[str, Any]:
        return self.server.get_json(path, start=self.end - 15 * 60, end=self.end, **parameters)


@pytest.mark.parametrize(("yesterday_ms", "days_ago", "day"), [(240, 1, "yesterday"), (2_900, 7, "last week")])
def test_a_service_that_has_crept_is_not_healthy(server: Any, yesterday_ms: int, days_ago: int, day: str) -> None:
    checkout = Checkout(server)
    checkout.send(7, 240)
    checkout.send(1, yesterday_ms)
    checkout.send(0, 3_100, range(1, 90))
    [service] = checkout.get("/api/service-health")["services"]
    assert (service["health"], service["slowdown"]["compared_days_ago"]) == ("slower", days_ago)
    assert [node["health"] for node in checkout.get("/api/service-graph")["nodes"]] == ["slower"]
    diagnosis = checkout.get("/api/diagnose")
    assert [cause["service"] for cause in diagnosis["causes"]] == ["checkout"]
    assert f"compared with the same time {day}" in diagnosis["verdict"]
    given = checkout.get("/api/diagnose", baseline_start=checkout.end - 3_600, baseline_end=checkout.end - 1_800)
    assert given["causes"] == []


def test_a_job_that_ran_an_hour_earlier_yesterday_is_no_change(server: Any) -> None:
    checkout = Checkout(server)
    checkout.send(1, 240, range(-80, 50))
    checkout.send(1, 3_100, range(50, 90))
    checkout.send(0, 3_100, range(1, 90))
    assert [service["health"] for service in checkout.get("/api/service-health")["services"]] == ["healthy"]
    assert checkout.get("/api/diagnose")["causes"] == []
