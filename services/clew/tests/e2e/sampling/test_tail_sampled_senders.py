"""Figures that a tail sampler has distorted come with a warning, unless it records its rate."""

import json
import random
import time

import pytest

import ledger as books
from harness import http, run_clew
from ledger import Ledger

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
