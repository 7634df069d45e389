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


def by_randomness(trace_id):
    return int.from_bytes(trace_id[9:], "big") >= 0.875 * 2**56


def by_salted_hash(trace_id):
    value = 0xCBF29CE484222325
    for byte in b"default-hash-seed" + trace_id:
        value = (value ^ byte) * 0x100000001B3 % 2**64
    return value < 0.125 * 2**64


@pytest.mark.parametrize(("is_chosen", "keeps_errors", "trace_state", "warns"), [
    (by_salted_hash, True, "", True), (by_randomness, True, "", True), (by_randomness, True, "ot=th:e", False),
    (by_randomness, False, "", False), (lambda _: True, True, "", False),
], ids=["collector", "tail", "tail with weights", "head", "all"])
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
    assert [GATE in text for text in texts] == [warns] * 4
    assert "status" not in health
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
