"""Bodies and traces that once ended the process, vanished, or were read many times."""

import time

import pytest

from harness import http
from ledger import SECOND, Ledger, request, span


@pytest.fixture(scope="module")
def server(clew_of_module):
    return clew_of_module("multitenancy_enabled=true")


def send(server, tenant, spans):
    assert Ledger(server, metadata=[("x-scope-orgid", tenant)]).send(request(spans))
    return {"X-Scope-OrgID": tenant}


DEEP = "a0: &a0 x\n" + "".join(f"a{n}: &a{n} {'[' * 60}*a{n - 1}{']' * 60}\n" for n in range(1, 180))
WIDE = "a0: &a0 x\n" + "".join(f"a{n}: &a{n} [{f'*a{n - 1}, ' * 10}]\n" for n in range(1, 6))


@pytest.mark.parametrize(("body", "cause"), [(DEEP, "levels deep"), (WIDE, "too large")], ids=["deep", "wide"])
def test_yaml_aliases_are_limited(server, body, cause):
    answer = http("PUT", server.url + "/api/slos/x", body.encode(), {"X-Scope-OrgID": "yaml"})
    assert answer.status == 400 and cause in answer.text, answer
    server.assert_alive()


@pytest.mark.parametrize("route", ["traces", "v2/traces"])
@pytest.mark.parametrize("media_type", ["application/json", "application/protobuf"])
def test_a_downloaded_trace_can_be_sent_again(server, route, media_type):
    trace_id = b"download" * 2
    source = send(server, "source", [span(trace_id, b"11111111", start=time.time_ns(), answer=42)])
    download = server.get(f"/api/{route}/{trace_id.hex()}", headers={**source, "Accept": media_type})
    copy = {"X-Scope-OrgID": f"{route}-{media_type}".replace("/", "-")}
    answer = http("POST", server.otlp_http, download.body, {**copy, "Content-Type": media_type})
    assert (answer.status, answer.body) in [(200, b""), (200, b"{}")], answer
    assert server.trace(trace_id.hex(), copy) == server.trace(trace_id.hex(), source)


def test_diagnose_counts_a_long_trace_once(server):
    # Every part of the window finds the trace, whose twelve roots are twelve requests.
    start = int(time.time()) // 60 * 60 - 15 * 60
    roots = [span(b"long" * 4, b"root%04d" % n, start=(start + 60 * n + 1) * SECOND) for n in range(12)]
    earlier = [span(b"earlier%09d" % n, b"12345678", start=(start - 60 * n - 30) * SECOND) for n in range(12)]
    headers = send(server, "long", roots + earlier)
    window = {"start": start, "end": start + 12 * 60}
    sampled = server.get("/api/diagnose", headers=headers, q="{}", **window).json()
    exact = server.get("/api/diagnose", headers=headers, **window).json()
    assert sampled["changed"] == exact["changed"]
    assert exact["changed"]["requests"]
