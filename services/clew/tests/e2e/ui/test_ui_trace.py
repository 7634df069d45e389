"""The trace page and the comparison in a real browser."""

import json
import time
import urllib.parse

import pytest

from ledger import CLIENT, CONSUMER, PRODUCER, SERVER, Ledger, attribute, request, span
from matrix import with_sample

MS = 1_000_000
ORDER, RECEIPT, CHAT = (bytes([number]) * 16 for number in (0x1A, 0x2B, 0x3C))

FRAME = "\tat com.example.shop.payments.infrastructure.gateway." + "Abstract" * 6 + "Gateway.charge(Gateway.java:{})"
STACK = "\n".join(["java.lang.IllegalStateException: card declined", *map(FRAME.format, range(100, 160)),
                   "Caused by: java.net.SocketTimeoutException: Read timed out", *map(FRAME.format, range(200, 230))])
BODY = '{"order":12345678901234567890,"items":[{"sku":"A-1","count":2}]}'
SEARCHED = {"note": 'say "hi" \\ <b>\n}', "odd key": "42", "big": 2**53 + 1, "debt": -7, "ratio": 2.0, "tiny": 1e-9,
            "retried": False, "long": "(a+b)* [ü]\n" * 500}
LINK_PATTERNS = [
    {"key": "k8s.pod.name", "url": "https://pods.example/#{host.name}/#{k8s.pod.name}", "text": "Dashboard"},
    {"key": "customer.id", "url": "https://crm.example/?q=#{request.body}", "text": "Customer #{customer.id}"},
    {"type": "frame", "prefix": "com/example/shop/", "url": "https://git.example/#{frame.path}#L#{frame.line}"},
]


def span_id(number):
    return bytes([number]) * 8


@pytest.fixture(scope="module")
def shop(clew_of_module):
    """An order of 43 ms, whose callee's clock is 22 ms behind; a consumer that links to it; a long chat."""
    server = clew_of_module(f"querier.link_patterns={json.dumps(LINK_PATTERNS)}")
    ledger, start = Ledger(server), time.time_ns() - 60_000 * MS

    def order(number, parent, name, kind, at, length, **attributes):
        return span(ORDER, span_id(number), span_id(parent) if parent else b"", name, start + at * MS, length * MS,
                    kind, **attributes)

    assert ledger.send(request([
        order(1, 0, "POST /orders", SERVER, 0, 43, **SEARCHED),
        order(2, 1, "POST", CLIENT, 1, 40, server__address="10.0.0.7"),
        order(6, 1, "publish", PRODUCER, 41, 1, messaging__destination__name="order-events"),
    ], host__name="node-a"))
    charge = order(3, 2, "charge", SERVER, -19, 36, status=2, request__body=BODY, customer__id="c-77")
    exception = {"type": "java.lang.IllegalStateException", "message": "card declined", "stacktrace": STACK}
    charge.events.add(name="exception", time_unix_nano=start + 15 * MS,
                      attributes=[attribute(f"exception.{key}", value) for key, value in exception.items()])
    assert ledger.send(request([
        charge,
        order(4, 3, "SELECT", CLIENT, -17, 5, db__system__name="postgresql", db__namespace="cards",
              db__query__text="SELECT id, holder FROM cards WHERE customer = $1 AND valid ORDER BY id"),
        order(5, 3, "GET", CLIENT, -10, 24, url__full="https://jo:secret@bank.example:8443/pay?to=a@b"),
    ], "payments", k8s__pod__name="payments-0", host__name="node-b"))

    receipt = span(RECEIPT, span_id(7), name="send receipt", start=start + 2_000 * MS, kind=CONSUMER)
    receipt.links.add(trace_id=ORDER, span_id=span_id(6))
    assert ledger.send(request([receipt], "mailer"))

    def text(role, content):
        return {"role": role, "parts": [{"type": "text", "content": content}]}

    call = {"role": "assistant", "parts": [{"type": "tool_call", "name": "find_order", "arguments": json.loads(BODY)}]}
    messages = [text("user", f"question {number}") for number in range(300)]
    messages += [text("user", "<img src=x onerror=harmed=1> " + "lorem ipsum " * 30_000 + "THE END"), call]
    chat = span(CHAT, span_id(8), name="chat " + "x" * 300, start=start, kind=CLIENT, **{
        "gen_ai.request.model": "example-large", "gen_ai.usage.input_tokens": 91_234, "gen_ai.usage.output_tokens": 56,
        "gen_ai.input.messages": json.dumps(messages),
        "gen_ai.output.messages": json.dumps([text("assistant", "It ships today.")])})
    assert ledger.send(request([chat], "assistant-" + "y" * 120))
    return server


def test_the_outline_names_peers_and_hosts(shop):
    outline = shop.get(f"/api/v2/traces/{ORDER.hex()}/outline").json()
    peers, hosts = ([outline["names"][at] if at >= 0 else None for at in outline["spans"][column]]
                    for column in ("peer", "host"))
    assert peers == [None, "10.0.0.7", None, "cards", "bank.example:8443", "order-events"]
    assert hosts == ["node-a"] * 2 + ["node-b"] * 3 + ["node-a"]


@pytest.mark.parametrize("scenario", with_sample(["panel", "navigation", "conversation"], "panel"))
def test_reading_a_trace(shop, use, scenario):
    use(scenario, shop, order=ORDER.hex(), receipt=RECEIPT.hex(), chat=CHAT.hex(), body=BODY)


def test_attributes_and_frames_link_to_other_tools(shop, use):
    expected = {
        "Dashboard": "https://pods.example/node-b/payments-0",
        "Customer c-77": "https://crm.example/?q=" + urllib.parse.quote(BODY, safe=""),
        "git.example": "https://git.example/payments/infrastructure/gateway/Gateway.java#L100",
    }
    assert use("links", shop, order=ORDER.hex(), names=list(expected)) == {"span": expected, "error": expected}


def test_the_search_for_a_value_finds_its_span(shop, use):
    queries = use("queries", shop, order=ORDER.hex())
    assert len(queries) == len(SEARCHED) + 2
    for query in queries:
        found = shop.get("/api/search", q=query)
        assert found.status == 200, (query, found.text)
        assert [trace["traceID"] for trace in found.json()["traces"]] == [ORDER.hex()], query
