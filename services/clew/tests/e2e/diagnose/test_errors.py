"""`/api/errors` and `clew errors`: each failure counts once, in the group where it began."""

import json
import random
import time
import uuid
from collections import defaultdict

import pytest
from opentelemetry.proto.trace.v1 import trace_pb2

from damage import check_partial, deleted, two_blocks
from harness import run_clew
from ledger import CLIENT, INTERNAL, MINUTE, SECOND, SERVER, Ledger, attribute, request, span

END = int(time.time()) // 60 * 60
START = END - 3600


def at(minute):
    """The time that many minutes after the start of the window."""
    return START * SECOND + int(minute * MINUTE)


class Shop:
    """Makes traces."""

    def __init__(self, server, tenant):
        self.server, self.tenant = server, tenant
        self.random = random.Random(tenant)
        self.ledger = Ledger(server, metadata=[("x-scope-orgid", tenant)])
        self.spans = []

    def call(self, start, *chain, weight=1, version="1.0"):
        """A chain of (service, name, kind, options)."""
        trace_id, parent = self.random.randbytes(16), b""
        for service, name, kind, options in chain:
            options = dict(options)
            exception, message = (options.pop(key, None) for key in ("exception", "message"))
            options.setdefault("status", 2)
            made = span(trace_id, self.random.randbytes(8), parent, name, start, kind=kind, **options)
            made.status.message = message or ""
            made.trace_state = {1: "", 4: "ot=th:c"}[weight]
            if exception:
                values = [attribute("exception.type", exception[0]), attribute("exception.message", exception[1])]
                made.events.append(trace_pb2.Span.Event(name="exception", time_unix_nano=start, attributes=values))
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


def through(service, name="handle"):
    """A service that passes a failure on, with a message of its own, through a span without a status."""
    return [(service, name, SERVER, {"message": "upstream failed"}), (service, "wrap", INTERNAL, {"status": 0}),
            (service, "call", CLIENT, {"http__status_code": 500})]


NEW = ("pay", "Charge", None, "java.lang.NullPointerException", 'no card "*" for order * at *')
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
            "error__type": "timeout", **database}), weight=4)
        for _ in range(12 if minute >= 45 else 1):
            code = rng.choice([{"http__status_code": 503}, {"http__response__status_code": 503, "error__type": "503"}])
            shop.call(when(), ("cart", f"GET /cart/{rng.randrange(9999)}", SERVER, code))
        if minute % 7 == 0:
            # The server handles the first failure, so its caller fails for a reason of its own.
            shop.call(
                when(),
                ("web", "GET /ads", SERVER, {"message": ODD + "\nat line 3"}),
                ("web", "call", CLIENT, {"status": 0}), ("ads", "Pick", SERVER, {"status": 0}),
                ("ads", "Rank", CLIENT, {"rpc__grpc__status_code": 14, "server__address": "rank.example"}))
        for _ in range(2 if minute >= 50 else 0):
            text = f'no card "{rng.choice(["visa", "amex"])}" for order {uuid.UUID(int=rng.getrandbits(128))} at 1:07'
            shop.call(
                when(), *through("web", rng.choice(["POST /buy", "POST /gift"])), *through("a"), *through("b"),
                *through("c"), ("pay", "Charge", SERVER, {"exception": (NEW[3], text)}),
                version=rng.choice(["2.3", "2.4"]))


@pytest.fixture(scope="module")
def tenants(clew_of_module):
    # A request that is short of time confirms no new group, and a busy machine takes long for a flood.
    return clew_of_module("multitenancy_enabled=true", "querier.query_timeout=2m")


def test_the_command_prints_groups_and_links(tenants):
    shop = Shop(tenants, "old")
    fill(shop, -60)
    shop.send(shop.spans)

    def run(*arguments):
        done = run_clew("errors", "--url", tenants.url, "--start", str(START), "--end", str(END), *arguments)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout

    found = shop.errors()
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
