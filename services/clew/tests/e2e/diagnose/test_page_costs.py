"""What keeps pages cheap: sums of queues and databases, and results that viewers share."""

import uuid

import pytest

from harness import Clew
from ledger import CLIENT, CONSUMER, PRODUCER
from service_hour import Hour


def test_only_requests_with_max_age_get_an_earlier_result(server: Clew) -> None:
    hour = Hour(server)

    def count(tenant: Clew = server, seconds_earlier: int = 0, **parameters: str) -> tuple[float, bool]:
        answer = tenant.get("/api/service-health", start=hour.end - 3_600, end=hour.end - seconds_earlier, **parameters)
        is_shared = "age" in map(str.lower, answer.headers)
        return sum(each["requests"] for each in answer.json()["services"]), is_shared

    hour.add("shop")
    hour.send()
    assert count(max_age="1m") == (1, False)
    hour.add("shop")
    hour.send()
    assert count(max_age="1m", seconds_earlier=7) == (1, True)
    assert count(server.as_tenant(uuid.uuid4().hex), max_age="1m") == (0, False)
    assert count(max_age="1m", service="shop") == (2, False)
    assert count(max_age="0s") == (2, False)
    assert count(max_age="1m") == (2, True)
    assert count() == (2, False)
    assert "use at most" in server.get("/api/errors", max_age="1h").text


def test_sums_have_the_figures_of_queues_and_databases(server: Clew) -> None:
    """Two queues connect the same services, and one of them has a second consumer."""
    hour = Hour(server)
    for minute in range(10):
        root = hour.add("shop", minute=minute)
        for name, ms in (("SELECT", 2), ("SELECT", 2), ("UPDATE", 50)):
            hour.add("shop", root, kind=CLIENT, name=name, ms=ms, db__system="mysql", db__namespace="stock")
        for queue, waits in (("orders", {"mail": 3_000, "audit": 100}), ("refunds", {"mail": 20})):
            sent = hour.add("shop", root, kind=PRODUCER, messaging__destination__name=queue)
            for consumer, wait in waits.items():
                hour.add(consumer, sent, kind=CONSUMER, after_ms=10 + wait, status=2,
                         messaging__destination__name=queue)
    hour.send()
    for _ in ("in the head", "in a block"):
        (queue,) = hour.get("/api/service-history", kind="queue", name="orders")["nodes"]
        assert (queue["requests"], sum(queue["failures"])) == ([1] * 10 + [0] * 50, 0)
        assert {each["name"]: each["mean_ms"] for each in queue["consumers"]} == {"mail": 3_000, "audit": 100}
        (database,) = hour.get("/api/service-graph", name="stock", details="true")["nodes"]
        assert database["percentiles"] == pytest.approx({"p50_ms": 2, "p99_ms": 50}, rel=0.01)
        assert {each["name"]: each["requests"] for each in database["operations"]} == {"SELECT": 20, "UPDATE": 10}
        (history,) = hour.get("/api/service-history", kind="database", name="stock", steps=4)["nodes"]
        assert sum(history["requests"]) == 30
        server.flush()
