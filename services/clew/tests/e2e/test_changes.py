"""Releases, and what appeared or vanished, in an hour of traffic without any data before it."""

import collections
import datetime
import json
import random
import time

import pytest

from harness import run_clew
from ledger import Ledger, attribute, request, span

INTERNAL, SERVER, CLIENT = 1, 2, 3
MS = 10**6
MINUTES = 50


class Shop:
    """Sends the traffic, and remembers the durations of each version."""

    def __init__(self, server):
        self.server, self.random = server, random.Random(7)
        self.base = (int(time.time()) // 60 - MINUTES) * 60
        self.spans, self.durations = collections.defaultdict(list), collections.defaultdict(list)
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
        self.durations[service, name, *resource.values()].append(duration / MS)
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

    def minute(self, text):
        return (datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() - self.base) / 60

    def get(self, path="/api/changes", **parameters):
        answer = self.server.get(path, **parameters)
        assert answer.status == 200 and "status" not in answer.json(), answer
        return answer.json()

    def releases(self, found):
        return [(each["service"], each["environment"], each["previous_version"], each["version"],
                 self.minute(each["since"]), each["share"], each["verdict"]) for each in found["releases"]]

    def listed(self, found, name):
        return {(each.get("caller") or each.get("operation"), each["service"], each["change"], self.minute(each["at"]),
                 each["per_minute"]) for each in found[name]}


@pytest.fixture(scope="module", params=["heads", "blocks"])
def shop(request, clew_of_module):
    shop = Shop(clew_of_module("querier.leader_wait=25s"))
    if request.param == "blocks":
        shop.server.flush()
    return shop


def test_releases_are_found_by_version_and_by_image_tag(shop):
    found = shop.get()
    assert shop.releases(found) == [
        ("mail", "prod", "1.0", "1.1", 35, 0.2, "more_errors"),
        ("cart", "prod", "2.2", "2.3", 30, 1, "slower"),
        ("search", "", "a", "b", 20, 1, "same"),
        ("ads", "", "5.1", "5.0", 15, 1, "faster"),
        ("ads", "", "5.0", "5.1", 10, 0, "slower"),
    ]
    assert [each["attribute"].removeprefix("resource.") for each in found["releases"][:4]] == [
        "container.image.name", "service.version", "container.image.tag", "container.image.tags"]
    assert [each["rollback"] for each in found["releases"]] == [False, False, False, True, False]
    mail, cart, search = found["releases"][:3]
    before = -int(shop.minute(found["start"]))
    assert mail["series"][:before + MINUTES] == [None] * before + [0] * 35 + [0.2] * 15
    assert [(mail["operations"][0][side]["requests"], mail["operations"][0][side]["errors"])
            for side in ("old", "new")] == [(240, 0), (60, 30)]
    for release, side, key in [(cart, "old", ("cart", "GetCart", "2.2", "prod")),
                               (cart, "new", ("cart", "GetCart", "2.3", "prod")),
                               (search, "new", ("search", "Export", "b"))]:
        stats, sent = release["operations"][0][side], sorted(shop.durations[key])
        assert stats["requests"] == len(sent)
        assert stats["p50_ms"] == pytest.approx(sent[len(sent) // 2], rel=0.03)
        assert stats["p99_ms"] == pytest.approx(sent[len(sent) * 99 // 100], rel=0.03)


def test_what_appeared_or_vanished_is_listed_once(shop):
    found = shop.get()
    assert shop.listed(found, "services") == {(None, "chat", "appeared", 25, 20), (None, "fax", "vanished", 25, 20)}
    assert shop.listed(found, "dependencies") == {("cart", "redis", "appeared", 40, 20)}
    assert shop.listed(found, "operations") == {("GET", "cart", "appeared", 40, 20),
                                                ("GetLegacy", "twins", "vanished", 25, 20)}


def test_the_service_the_window_and_the_baseline_can_be_chosen(shop):
    found = shop.get(service="cart")
    assert [found[f"{name}_total"] for name in ("releases", "services", "dependencies", "operations")] == [1, 0, 1, 1]
    late = {"start": shop.base + 42 * 60, "end": shop.base + MINUTES * 60}
    found = shop.get(**late)
    assert not any(found[name] for name in ("releases", "services", "dependencies", "operations")), found
    found = shop.get(**late, baseline_start=shop.base, baseline_end=shop.base + 600, service="cart")
    assert shop.releases(found) == [("cart", "prod", "2.2", "2.3", 42, 1, "slower")]
    found = shop.get(since="5h", service="cart")
    assert found["step_seconds"] == 120 and [each["verdict"] for each in found["releases"]] == ["slower"]


def test_bad_parameters_are_refused_with_the_cause(shop):
    for parameters, cause in [({"start": "soon"}, "invalid start"), ({"baseline_start": 1}, "baseline_end"),
                              ({"since": "32d"}, "31 days")]:
        answer = shop.server.get("/api/changes", **parameters)
        assert answer.status == 400 and cause in answer.text, answer


def test_a_diagnosis_names_the_release(shop):
    found = shop.get("/api/diagnose", start=shop.base + 30 * 60, end=shop.base + 40 * 60, about="latency")
    release = found["causes"][0]["release"]
    assert (release["service"], release["version"], release["previous_version"]) == ("cart", "2.3", "2.2")
    assert "after release 2.3" in found["verdict"]


def test_the_command_prints_releases_with_links(shop):
    done = run_clew("changes", "--url", shop.server.url, "--service", "cart")
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("Release of cart in prod, 2.2 -> 2.3: slower\n"), done.stdout
    assert f"{shop.server.url}/#/service/cart?from=" in done.stdout and "cart -> redis" in done.stdout
    done = run_clew("changes", "--url", shop.server.url, "--json")
    assert json.loads(done.stdout)["releases_total"] == 5
