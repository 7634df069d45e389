"""Defines SLOs, and sends requests that they count."""

import json
import time

from cluster import wait_until
from harness import http
from ledger import MINUTE, request, span

BY_ATTRIBUTE = '{ span.tier = "gold" }'


def define(server, name, **keys):
    body = json.dumps({"service": "shop", "target": 99, **keys}).encode()
    wait_until(lambda: http("PUT", f"{server.url}/api/slos/{name}", body=body).status == 200, "the SLO")


def send(ledger, count, minutes_ago=2, **of_each):
    start = time.time_ns() - minutes_ago * MINUTE
    ids = ledger.random.randbytes
    spans = [span(ids(16), ids(8), start=start, tier="gold", **of_each) for _ in range(count)]
    assert ledger.send(request(spans))
