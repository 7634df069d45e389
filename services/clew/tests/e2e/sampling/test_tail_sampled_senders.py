"""If a tail sampler does not record its rate, Clew estimates it, says so, and pages by the true shares."""

import json
import random
import re
import time

import pytest

import ledger as books
from harness import http, run_clew
from ledger import Ledger
from watched_service import list_incidents, wait_judged

GATE = "processor.tailsamplingprocessor.usetracestate"


def by_randomness(rate):
    return lambda trace_id: int.from_bytes(trace_id[9:], "big") >= (1 - rate) * 2**56


def by_hash(salt):
    def is_chosen(trace_id):
        value = 0xCBF29CE484222325
        for byte in salt + trace_id:
            value = (value ^ byte) * 0x100000001B3 % 2**64
        return value < 0.125 * 2**64

    return is_chosen


@pytest.mark.parametrize(("is_chosen", "keeps_errors", "trace_state", "warns"), [
    pytest.param(by_hash(b"default-hash-seed"), True, "", True, id="collector"),
    pytest.param(by_hash(b"eu-west"), True, "", True, id="own salt"),
    pytest.param(by_randomness(0.125), True, "", True, id="tail"),
    pytest.param(by_randomness(0.75), True, "", True, id="high rate"),
    pytest.param(by_randomness(0.125), True, "ot=th:e", False, id="tail with weights"),
    pytest.param(by_randomness(0.75), True, "ot=th:4", False, id="high rate with weights"),
    pytest.param(by_randomness(0.125), False, "", False, id="head"),
    pytest.param(by_randomness(1), True, "", False, id="all"),
])
def test_only_tail_sampling_without_weights_is_warned_of(server, is_chosen, keeps_errors, trace_state, warns):
    dice, start, spans = random.Random(1), time.time_ns() - 300 * 10**9, []
    for number in range(3000):
        trace_id, is_failed = dice.randbytes(16), number % 100 == 0
        is_certain = is_failed and keeps_errors
        if is_certain or is_chosen(trace_id):
            spans.append(books.span(trace_id, b"\1" * 8, start=start + number * 10**7, status=2 * is_failed))
            spans[-1].trace_state = "" if is_certain else trace_state
    assert Ledger(server).send(books.request(spans), timeout=60)
    slo = json.dumps({"service": "shop", "target": 99.5}).encode()
    assert http("PUT", f"{server.url}/api/slos/up", slo, server.headers).status == 200

    health, usage, slos = (server.get(f"/api/{path}").json() for path in ("service-health", "usage", "slos"))
    printed = run_clew("usage", "--url", server.url, "--tenant", server.headers["x-scope-orgid"]).stdout
    texts = [health.get("message", ""), usage.get("message", ""), " ".join(slos.get("warnings", [])), printed]
    assert [GATE in text and "0.162 or later" in text for text in texts] == [warns] * 4
    assert "status" not in health
    if warns:
        # Queries count what has arrived.
        now = int(time.time())
        traceql = server.get("/api/metrics/query", q="{} | count_over_time()", start=now - 3600, end=now).json()
        query = "round(sum(increase(traces_spanmetrics_calls_total[1h])))"
        promql = server.get("/prometheus/api/v1/query", query=query).json()["data"]
        assert traceql["series"][0]["value"] == float(promql["result"][0]["value"][1]) == len(spans)
    if keeps_errors:
        [service], [slo] = health["services"], slos["slos"]
        [node] = server.get("/api/service-graph").json()["nodes"]
        for requests, failures in [(service["requests"], service["failures"]), (node["requests"], node["failures"]),
                                   (slo["total"], slo["total"] - slo["good"])]:
            assert (requests, failures) == (pytest.approx(3000, rel=0.15), 30)


def send_sampled(server, failing, rate):
    """Sends what is kept of 1,000 requests a minute, of which three are slow. `failing` and `rate` depend on whether it
    is one of the last 12 of 50 minutes."""
    dice, start, spans = random.Random(1), (int(time.time()) // 60 - 50) * 60 * 10**9, []
    for number in range(50_000):
        trace_id, is_late = dice.randbytes(16), number >= 38_000
        is_failed, is_slow = dice.random() < failing[is_late], dice.random() < 0.003
        if is_failed or is_slow or int.from_bytes(trace_id[9:], "big") >= (1 - rate[is_late]) * 2**56:
            millis = dice.uniform(1000, 2000) if is_slow else dice.uniform(20, 40)
            spans.append(books.span(trace_id, b"\1" * 8, start=start + number * 6 * 10**7, duration=int(millis * 10**6),
                                    status=2 * is_failed))
    assert Ledger(server).send(books.request(spans), timeout=60)


@pytest.mark.parametrize(("failing", "rate", "share"), [
    ((0.002, 0.009), (0.1, 0.1), None), ((0.002, 0.002), (0.1, 0.02), None), ((0.002, 0.1), (0.1, 0.1), 10),
], ids=["a few more errors", "a lower rate", "a fault"])
def test_only_true_shares_page(clew, failing, rate, share):
    server = clew()
    send_sampled(server, failing, rate)
    wait_judged(server)
    pages = [each["headline"] for each in list_incidents(server) if each["severity"] == "page"]
    shares = [float(re.search(r"([\d.]+).%", page)[1]) for page in pages]
    assert shares == ([pytest.approx(share, rel=0.2)] if share else [])

    slo = json.dumps({"service": "shop", "target": 99.8}).encode()
    assert http("PUT", f"{server.url}/api/slos/up", slo, server.headers).status == 200
    assert server.get("/api/slos").json()["slos"][0]["page"] == bool(share)
