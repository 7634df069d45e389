"""`/api/errors` and `clew errors`: each failure counts once, in the group where it began."""

import json
import random
import re
import time
import uuid
from collections import Counter, defaultdict
from datetime import datetime

import pytest
from opentelemetry.proto.trace.v1 import trace_pb2

from harness import run_clew
from ledger import Ledger, attribute, request, span
from test_damage import check_partial, deleted, two_blocks

INTERNAL, SERVER, CLIENT = 1, 2, 3
SECOND = 10**9
MINUTE = 60 * SECOND
END = int(time.time()) // 60 * 60
START = END - 3600


def at(minute):
    """The time that many minutes after the start of the window."""
    return START * SECOND + int(minute * MINUTE)


def nanos(text):
    return round(datetime.fromisoformat(text).timestamp() * 1000) * 10**6


class Shop:
    """Makes traces, and notes the failures that each is meant to have."""

    def __init__(self, server, tenant):
        self.server, self.tenant = server, tenant
        self.random = random.Random(tenant)
        self.ledger = Ledger(server, metadata=[("x-scope-orgid", tenant)])
        self.spans = []
        self.failures = defaultdict(list)

    def call(self, start, *chain, weight=1, version="1.0"):
        """A chain of (service, name, kind, options). `group` marks the span in which a failure begins."""
        trace_id, parent = self.random.randbytes(16), b""
        for service, name, kind, options in chain:
            options = dict(options)
            group, exception, message = (options.pop(key, None) for key in ("group", "exception", "message"))
            options.setdefault("status", 2)
            made = span(trace_id, self.random.randbytes(8), parent, name, start, kind=kind, **options)
            made.status.message = message or ""
            made.trace_state = {1: "", 4: "ot=th:c"}[weight]
            if exception:
                values = [attribute("exception.type", exception[0]), attribute("exception.message", exception[1])]
                made.events.append(trace_pb2.Span.Event(name="exception", time_unix_nano=start, attributes=values))
            if group:
                self.failures[service, *group].append({
                    "start": start, "weight": weight, "version": version,
                    "entry": (chain[0][0], re.sub(r"\d+", "*", chain[0][1])),
                    "ids": (trace_id.hex(), made.span_id.hex())})
            self.spans.append((service, version, made))
            parent = made.span_id

    def send(self, spans):
        by_resource = defaultdict(list)
        for service, version, made in spans:
            by_resource[service, version].append(made)
        for (service, version), made in by_resource.items():
            for first in range(0, len(made), 2000):
                assert self.ledger.send(request(made[first:first + 2000], service, service__version=version), 60)

    def get(self, **parameters):
        parameters = {"start": START, "end": END, **parameters}
        return self.server.get("/api/errors", headers={"X-Scope-OrgID": self.tenant}, timeout=120, **parameters)

    def errors(self, **parameters):
        answer = self.get(**parameters)
        assert answer.status == 200, answer
        return answer.json()


def key(group):
    return group["service"], group["operation"], group.get("peer"), group["exception_type"], group["message"]


def through(service, name="handle"):
    """A service that passes a failure on, with a message of its own, through a span without a status."""
    return [(service, name, SERVER, {"message": "upstream failed"}), (service, "wrap", INTERNAL, {"status": 0}),
            (service, "call", CLIENT, {"http__status_code": 500})]


NEW = ("pay", "Charge", None, "java.lang.NullPointerException", 'no card "*" for order * at *')
RISING = ("cart", "GET /cart/*", None, "HTTP 503", "")
ODD = "\x1b[H\u202e 支払い (a+b)\\ [x] \x07"


def fill(shop, first_minute):
    for minute in range(first_minute, 60):
        rng = shop.random

        def when(minute=minute, rng=rng):
            return at(minute) + rng.randrange(60_000) * 10**6

        shop.call(when(), ("web", "GET /", SERVER, {"status": 0}))
        database = {"db__system": "postgresql", "db__name": "ordersdb"} if minute % 2 else {
            "db__system__name": "postgresql", "db__namespace": "ordersdb"}
        shop.call(when(), *through("web", "GET /orders"), ("orders", "List", SERVER, {}), ("orders", "SELECT", CLIENT, {
            "message": f"dial tcp 10.0.{rng.randrange(256)}.7:5432: timeout after {rng.random():.2f}s",
            "error__type": "timeout", **database,
            "group": ("SELECT", "ordersdb", "timeout", "dial tcp *: timeout after *")}), weight=4)
        for _ in range(12 if minute >= 45 else 1):
            code = rng.choice([{"http__status_code": 503}, {"http__response__status_code": 503, "error__type": "503"}])
            shop.call(when(), ("cart", f"GET /cart/{rng.randrange(9999)}", SERVER, {**code, "group": RISING[1:]}))
        if minute % 7 == 0:
            # The server handles the first failure, so its caller fails for a reason of its own.
            shop.call(
                when(),
                ("web", "GET /ads", SERVER, {
                    "message": ODD + "\nat line 3", "group": ("GET /ads", None, "", ODD)}),
                ("web", "call", CLIENT, {"status": 0}), ("ads", "Pick", SERVER, {"status": 0}),
                ("ads", "Rank", CLIENT, {"rpc__grpc__status_code": 14, "server__address": "rank.example",
                                         "group": ("Rank", "rank.example", "UNAVAILABLE", "")}))
        for _ in range(2 if minute >= 50 else 0):
            text = f'no card "{rng.choice(["visa", "amex"])}" for order {uuid.UUID(int=rng.getrandbits(128))} at 1:07'
            shop.call(
                when(), *through("web", rng.choice(["POST /buy", "POST /gift"])), *through("a"), *through("b"),
                *through("c"), ("pay", "Charge", SERVER, {"exception": (NEW[3], text), "group": NEW[1:]}),
                version=rng.choice(["2.3", "2.4"]))


@pytest.fixture(scope="module")
def tenants(clew_of_module):
    # A request that is short of time confirms no new group, and a busy machine takes long for a flood.
    return clew_of_module("multitenancy_enabled=true", "querier.query_timeout=2m")


@pytest.fixture(scope="module")
def shops(tenants):
    """One tenant with a baseline and one without. Traces are split over two blocks and a head, with retries."""
    shops = {"old": Shop(tenants, "old"), "fresh": Shop(tenants, "fresh")}
    for shop, first_minute in zip(shops.values(), (-60, 0), strict=True):
        fill(shop, first_minute)
        late = shop.spans[::5]
        shop.random.shuffle(late)
        shop.spans = [each for number, each in enumerate(shop.spans) if number % 5] + late
    for part, (low, high) in enumerate([(0, 0.5), (0.4, 0.9), (0.7, 1)]):
        if part:
            tenants.flush()
        for shop in shops.values():
            shop.send(shop.spans[int(low * len(shop.spans)):int(high * len(shop.spans))])
    return shops


def weights(failures, by):
    counts = Counter()
    for failure in failures:
        counts[by(failure)] += failure["weight"]
    return counts


def check_groups(shop):
    found = shop.errors()
    assert "status" not in found and not found["sampled"], found.get("message")
    assert {key(group) for group in found["groups"]} == set(shop.failures)
    for group in found["groups"]:
        failures = shop.failures[key(group)]
        window = [each for each in failures if each["start"] >= at(0)]
        minutes = weights(window, lambda each: (each["start"] - at(0)) // MINUTE)
        assert group["series"] == [minutes[minute] for minute in range(60)]
        assert group["count"] == minutes.total()
        assert group["count"] + group["baseline_count"] == sum(each["weight"] for each in failures)
        starts = sorted(each["start"] for each in failures)
        assert (nanos(group["first_seen"]), nanos(group["last_seen"])) == (starts[0], starts[-1])
        assert {each["version"]: each["count"] for each in group["versions"]} == weights(
            window, lambda each: each["version"])
        assert {(each["service"], each["operation"]): each["count"] for each in group["entry_points"]} == weights(
            window, lambda each: each["entry"])
        newest = sorted(window, key=lambda each: -each["start"])[:3]
        assert [(each["trace_id"], each["span_id"]) for each in group["examples"]] == [each["ids"] for each in newest]
        traces = shop.server.found_ids(group["query"], headers={"X-Scope-OrgID": shop.tenant}, limit=1000)
        assert set(traces) == {each["ids"][0] for each in failures}, group["query"]
    assert (found["total"], found["groups_total"]) == (sum(each["count"] for each in found["groups"]), 5)
    assert [key(group) for group in found["groups"][:2]] == [NEW, RISING]
    assert [(group["trend"], group["new"]) for group in found["groups"]] == [
        ("new", True), ("rising", False), *[("steady", False)] * 3]
    return {key(group): group["id"] for group in found["groups"]}


def test_groups_are_exact_in_heads_and_blocks(tenants, shops):
    ids = [check_groups(shop) for shop in shops.values()]
    tenants.flush()
    ids += [check_groups(shop) for shop in shops.values()]
    assert all(each == ids[0] for each in ids) and len(set(ids[0].values())) == 5


def test_parameters_select_failures(tenants, shops):
    shop = shops["old"]
    everything = shop.errors()
    assert [key(group) for group in shop.errors(service="pay")["groups"]] == [NEW]
    assert shop.errors(service="b")["groups"] == shop.errors(service="p.y")["groups"] == []
    (gifts,) = shop.errors(q='{ name = "POST /gift" } | count() > 0 with(most_recent=true)')["groups"]
    assert gifts["count"] == sum(each["entry"][1] == "POST /gift" for each in shop.failures[NEW])
    assert len(tenants.found_ids(gifts["query"], headers={"X-Scope-OrgID": "old"}, limit=100)) == gifts["count"]
    assert shop.errors(limit=2) == {**everything, "groups": everything["groups"][:2]}
    (later,) = shop.errors(service="pay", start=END - 300, baseline_start=END - 600, baseline_end=END - 300)["groups"]
    assert (later["count"], later["baseline_count"], later["trend"]) == (10, 10, "steady")
    assert shop.errors(start=START - 7200, end=START - 3600)["groups"] == []
    day = shops["fresh"].errors(start=END - 24 * 3600)
    assert [group["trend"] for group in day["groups"]] == ["new", "rising", "steady", "steady", "steady"]
    assert len(day["groups"][0]["series"]) * day["step_seconds"] == 24 * 3600
    both = tenants.get("/api/errors", headers={"X-Scope-OrgID": "old|fresh"}, start=START, end=END).json()
    assert both["total"] == everything["total"] + shops["fresh"].errors()["total"]


@pytest.mark.parametrize(("parameters", "part"), [
    ({"limit": "0"}, "from 1 to 1000"), ({"limit": "many"}, "invalid limit"), ({"q": "{"}, "invalid q"),
    ({"q": "{} | rate()"}, "not a metrics query"), ({"start": "soon"}, "invalid start"),
    ({"start": 1}, "31 days"), ({"baseline_start": START - 60}, "baseline_end"),
])
def test_bad_parameters_are_refused_with_the_cause(shops, parameters, part):
    answer = shops["old"].get(**parameters)
    assert answer.status == 400 and part in answer.body.decode(), answer


def test_the_command_prints_groups_and_links(tenants, shops):
    def run(*arguments):
        done = run_clew("errors", "--url", tenants.url, "--start", str(START), "--end", str(END), *arguments)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout

    found = shops["old"].errors()
    assert json.loads(run("--tenant", "old", "--json")) == found
    text = run("--tenant", "old")
    print(text)
    assert text.startswith(f"{found['total']} failures in 5 groups")
    assert f"NEW      pay  Charge\n         {NEW[3]}: {NEW[4]}\n" in text
    assert "orders  SELECT -> ordersdb" in text and "支払い" in text
    assert not set(text) & set("\x1b\x07\u202e")
    example = found["groups"][0]["examples"][0]
    assert f"{tenants.url}/#/trace/{example['trace_id']}?span={example['span_id']}&tenant=old\n" in text
    assert f"{tenants.url}/#/errors?from=" in text
    assert "4 more not shown" in run("--tenant", "old", "--limit", "1")
    assert run("--tenant", "nobody").count("no spans") == 1


@pytest.mark.long
def test_a_flood_is_sampled_only_under_a_filter_and_hides_no_other_service(tenants):
    shop = Shop(tenants, "flood")

    def fail(minute, service, exception):
        shop.call(at(minute), (service, "op", SERVER, {"exception": (exception, f"id {len(shop.spans)}")}))

    for number in range(42_000):
        fail(-60 + number / 700, "noisy", "Flood")
    for number in range(22_000):
        fail(number / 400, "noisy", "Flood")
    for number in range(40):
        fail(58, "noisy", "Fresh")
        # Each of these occurs once in the baseline, where the sample misses most of them.
        fail(58, "noisy", f"Known{number % 8}")
    for number in range(8):
        fail(-30, "noisy", f"Known{number}")
    fail(59, "quiet", "Rare")
    fail(59, "calm", "Rare2")
    shop.send(shop.spans[:30_000])
    tenants.flush()
    shop.send(shop.spans[30_000:])
    stored = shop.errors()
    assert (stored["total"], stored["sampled"]) == (22_082, False)
    found = shop.errors(q="{ status = error }")
    assert found["sampled"] and found["status"] == "PARTIAL" and "1 in 4" in found["message"]
    groups = {group["exception_type"]: group for group in found["groups"]}
    assert (groups["Rare"]["count"], groups["Rare"]["sampled"], groups["Flood"]["sampled"]) == (1, False, True)
    assert groups["Flood"]["count"] == pytest.approx(22_000, rel=0.05)
    assert groups["Flood"]["baseline_count"] == pytest.approx(42_000, rel=0.05)
    assert {name for name, group in groups.items() if group["new"]} == {"Fresh", "Rare", "Rare2"}
    assert any(group["baseline_count"] == 0 for name, group in groups.items() if name.startswith("Known"))
    narrow = shop.errors(q='{ event.exception.type = "Fresh" }')
    assert (narrow["total"], narrow["sampled"]) == (40, False)


def test_a_missing_block_is_named_and_nothing_is_new(clew):
    server, _, _, second = two_blocks(clew)
    deleted(second)
    server.start()
    ledger, now = Ledger(server), time.time_ns()
    assert ledger.send(request([span(b"a" * 16, b"a" * 8, start=now - 90 * MINUTE)]))
    assert ledger.send(request([span(b"b" * 16, b"b" * 8, start=now, status=2)]))
    for _ in range(2):
        answer = server.get("/api/errors", baseline_start=END - 7200, baseline_end=END - 3700)
        check_partial(answer, second.name)
        assert [(group["count"], group["new"]) for group in answer.json()["groups"]] == [(1, False)]
