"""Every page fits a laptop and a phone. CLEW_SCREENSHOTS=DIRECTORY keeps pictures of them, light and dark."""

import os
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

import pytest

from compaction import wait_for
from harness import Clew, http
from ledger import CLIENT, CONSUMER, PRODUCER
from map_traces import LONG_NAME, Traces
from shop_pages import send_recording, send_scenario

pytestmark = pytest.mark.long


def send_shop(server: Clew) -> None:
    now = int(time.time())
    send_scenario(server, rate=30, end=now - 86_400, healthy=30)
    for name in ("n-plus-one", "backlog"):
        send_recording(server, name, now - 2 * 86_400)
    send_scenario(server, end=now, healthy=20, failing_payments=8)


def send_fleet(server: Clew) -> None:
    """A tree of 1,000 services, and a busy path through it that begins to fail."""
    traces = Traces(server)
    names = ["frontend", "orders", LONG_NAME, *(f"team-{number % 40}-service-{number}" for number in range(3, 1_000))]
    spans = [traces.add(names[0], ms=1_100)]
    for number in range(1, len(names)):
        caller = (number - 1) // 8
        spans.append(traces.call(names[caller], spans[caller], names[number], ms=1_000 - number))
    for at in range(28 * 15):
        ago = at % 28
        fields = {"status": 2 * (ago < 8 and at % 3 == 0), "ms": 40 + at % 17, "name": "POST /orders"}
        order = traces.call("frontend", traces.add("frontend", ago=ago, **fields), "orders", **fields)
        traces.call("orders", order, names[9], **fields)
        for query in range(1 if at else 100):
            traces.add("orders", order, name="SELECT", kind=CLIENT, ms=1, after_ms=query // 3, db__name="sales")
        queue = {"messaging__destination__name": "order-events"}
        sent = traces.add("orders", order, kind=PRODUCER, **queue)
        traces.add(names[10], sent, kind=CONSUMER, after_ms=5_000, **queue)
    traces.send()


@pytest.mark.parametrize("system", ["shop", "fleet"])
def test_every_page_fits(clew: Callable[..., Clew], use: Callable[..., Any], system: str) -> None:
    server = clew()
    {"shop": send_shop, "fleet": send_fleet}[system](server)
    created = http("PUT", f"{server.url}/api/slos/checkout", b"service: orders\ntarget: 99")
    assert created.status == 200, created
    loop, late = (server.found_ids(query, limit=1)[0] for query in
                  ('{ name = "SELECT" } | count() > 5', "{ kind = consumer && trace:duration > 2s }"))
    assert http("PUT", f"{server.url}/api/pins/traces/{loop}").status < 300
    wait_for(lambda: server.get_json("/api/incidents")["incidents"], "an incident")
    group = server.get_json("/api/errors")["groups"][0]
    pages = {
        "home": "",
        "incidents": "incidents",
        "incident": f"incidents/{server.get_json('/api/incidents')['incidents'][0]['id']}",
        "diagnose": "diagnose",
        "errors": f"errors?group={group['id']}",
        "map": "map",
        "service": "service/orders?offset=1d&scale=log",
        "database": "service/sales",
        "queue": "service/order-events",
        "search": "search?q=" + quote("service=orders"),
        "spans": "search?view=spans&q=" + quote("service=orders"),
        "chart": "search?offset=1d&q=" + quote("{} | rate() by (resource.service.name)"),
        "loop": f"trace/{loop}",
        "late": f"trace/{late}",
        "span": "trace/{trace_id}?span={span_id}".format(**group["examples"][0]),
        "compare": f"compare/{loop}/{late}",
        "slos": "slos",
        "slo": "slos/checkout?service=orders",
        "release-check": "release-check?service=orders&version=2",
        "usage": "usage",
        "sampling": "sampling",
        "pins": "pins",
        "failure-rules": "failure-rules",
        "cluster": "cluster",
        "import": "import",
    }
    directory = os.environ.get("CLEW_SCREENSHOTS")
    assert use("pages", server, pages=pages, prefix=directory and f"{directory}/{system}") == []
