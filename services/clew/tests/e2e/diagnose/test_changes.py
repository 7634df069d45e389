"""Releases, and what appeared or vanished, in an hour of traffic without any data before it."""

import collections
import json
import random
import time

from harness import run_checked, run_clew
from ledger import CLIENT, INTERNAL, SERVER, Ledger, attribute, request, span

MS = 10**6
MINUTES = 50


class Shop:
    """Sends the traffic."""

    def __init__(self, server):
        self.server, self.random = server, random.Random(7)
        self.base = (int(time.time()) // 60 - MINUTES) * 60
        self.spans = collections.defaultdict(list)
        for minute in range(MINUTES):
            for number in range(20):
                self.add_requests(minute, number)
            if minute % 20 == 10:
                self.add(minute, "backup", "run", 5, kind=INTERNAL)
        ledger = Ledger(server)
        for (service, resource), spans in self.spans.items():
            resource = dict(resource)
            tags = resource.pop("tags", ())
            message = request(spans, service, **resource)
            if tags:
                array = message.resource_spans[0].resource.attributes.add(key="container.image.tags").value.array_value
                array.values.extend(attribute("", tag).value for tag in tags)
            assert ledger.send(message)

    def add(self, minute, service, name, ms, parent=None, kind=SERVER, failed=False, **resource):
        second = self.base + 60 * minute + self.random.uniform(1, 58)
        start = parent.start_time_unix_nano if parent else int(second * 1e9)
        duration = int(ms * MS * (1 if parent else self.random.uniform(0.8, 1.2)))
        ids = (parent.trace_id, self.random.randbytes(8), parent.span_id) if parent else (
            self.random.randbytes(16), self.random.randbytes(8))
        peer = {"db__system": "redis"} if kind == CLIENT else {}
        added = span(*ids, name=name, start=start, duration=duration, kind=kind, status=2 * failed, **peer)
        self.spans[service, tuple(resource.items())].append(added)
        return added

    def add_requests(self, minute, number):
        new = minute >= 30
        cart = {"service__version": "2.3" if new else "2.2", "deployment__environment": "prod"}
        root = self.add(minute, "cart", "GetCart", 200 if new else 20, **cart)
        if minute >= 40:
            self.add(minute, "cart", "GET", 1, root, CLIENT, **cart)
        self.add(minute, "cart", "GetCart", 20, service__version="2.3", deployment__environment="staging")
        # The new version only gets more of the expensive requests.
        tag = "b" if minute >= 20 else "a"
        is_export = number < (16 if tag == "b" else 2)
        self.add(minute, "search", "Export" if is_export else "Find", 60 if is_export else 5, container__image__tag=tag)
        canary = minute >= 35 and number < 4
        self.add(minute, "mail", "Send", 8, failed=canary and number < 2, deployment__environment__name="prod",
                 container__image__name=f"host:5000/mail:{'1.1' if canary else '1.0'}")
        faulty = 10 <= minute < 15
        self.add(minute, "ads", "Get", 30 if faulty else 10, tags=("latest", "5.1" if faulty else "5.0"))
        self.add(minute, "twins", "Get", 5, service__version=str(number % 2))
        if minute < 25:
            self.add(minute, "twins", "GetLegacy", 5, service__version=str(number % 2))
            self.add(minute, "fax", "Send", 5)
        else:
            self.add(minute, "chat", "Send", 5)


def test_the_command_prints_releases_with_links(clew):
    shop = Shop(clew("querier.leader_wait=25s"))
    done = run_checked("changes", "--url", shop.server.url, "--service", "cart")
    assert done.stdout.startswith("Release of cart in prod, 2.2 -> 2.3: slower\n"), done.stdout
    assert f"{shop.server.url}/#/service/cart?from=" in done.stdout and "cart -> redis" in done.stdout
    done = run_clew("changes", "--url", shop.server.url, "--json")
    assert json.loads(done.stdout)["releases_total"] == 5


def test_a_release_before_the_range_is_listed_while_it_is_a_canary_or_worse(server):
    Shop(server)
    releases = server.get("/api/changes", since="10m").json()["releases"]
    assert {each["service"]: each["verdict"] for each in releases} == {"cart": "slower", "mail": "more_errors"}
