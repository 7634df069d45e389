"""Walks every route of every public port, so that a new one cannot escape the limits.

A test of the binary keeps `routes.txt` equal to what the routers serve."""

import contextlib
import gzip
import select
import time

import grpc
import pytest

from cluster import wait_until
from harness import http
from routes import (
    LINES,
    MIB,
    PORTS,
    QUERIES,
    SELECT,
    TRACE_ID,
    bounded_memory,
    query,
    receive_head,
    send,
    start,
    total,
    wait_idle,
)
from trace_files import attributes, dump

QUERY_BYTES_MAX = 16 * MIB
LONG = "x" * 100_000
# Each tenant has one small trace, whose scope many formats repeat in every span: 10 MB or 100 MB.
SPAN_COUNTS = {"large": 100, "huge": 1000}
ROUTES = [(port, path) for kind, path, *_ in LINES for port in PORTS[kind]]


@pytest.fixture(scope="module")
def server(clew_of_module):
    server = start(clew_of_module)
    nanos = time.time_ns() - 120 * 10**9
    for tenant, count in SPAN_COUNTS.items():
        spans = [{"traceId": TRACE_ID, "spanId": f"{number + 1:016x}", "name": "work", "kind": 2, "status": {"code": 2},
                  "startTimeUnixNano": nanos, "endTimeUnixNano": nanos + 1} for number in range(count)]
        request = {"resourceSpans": [{"resource": {"attributes": attributes(**{"service.name": "shop"})},
                                      "scopeSpans": [{"scope": {"name": LONG}, "spans": spans}]}]}
        headers = {"Content-Type": "application/json", "X-Scope-OrgID": tenant}
        assert http("POST", server.otlp_http, dump(request), headers).status == 200
    return server


def assert_permit_is_free(server):
    assert server.get("/api/search/tags", {"X-Scope-OrgID": "other"}).status == 200


@pytest.mark.parametrize("route", QUERIES, ids=" ".join)
def test_amplifying_data_is_admitted_and_stays_within_the_budget(server, route):
    admitted = total(server, "clew_querier_requests_total")
    with bounded_memory(server), query(server, route, "huge") as connection, receive_head(connection) as response:
        body = response.read()
    assert response.status == 200 or b"of memory" in body, f"add parameters for this route to `target`: {body[:300]}"
    assert len(body) < QUERY_BYTES_MAX or response.chunked
    assert total(server, "clew_querier_requests_total") > admitted


def test_amplifying_data_over_grpc(server):
    # The fields `Query` and `SpansPerSpanSet` of a search.
    request = b"\x42" + bytes([len(SELECT)]) + SELECT.encode() + b"\x48\x64"
    options = [("grpc.max_receive_message_length", 2 * QUERY_BYTES_MAX)]
    with bounded_memory(server), grpc.insecure_channel(f"127.0.0.1:{server.http_port}", options) as channel:
        search = channel.unary_stream("/tempopb.StreamingQuerier/Search")
        messages = search(request, metadata=[("x-scope-orgid", "huge")])
        assert 100 * len(LONG) < max(map(len, messages))


@pytest.mark.parametrize("route", ROUTES, ids=" ".join)
def test_an_amplifying_body_stays_within_the_budget(server, route):
    bomb = gzip.compress(b'["') + gzip.compress(b"x" * MIB) * 200
    with bounded_memory(server), send(server, route, "POST", "other", bomb, content_encoding="gzip") as connection:
        assert connection.recv(5) == b"HTTP/"


@pytest.mark.parametrize("route", QUERIES, ids=" ".join)
def test_an_unread_response_counts_as_memory_but_holds_no_permit(server, route):
    with query(server, route, "large") as connection, receive_head(connection) as response:
        assert_permit_is_free(server)
        # The kernel takes a few megabytes.
        assert total(server, "clew_read_memory_bytes") >= (response.length or 0) - 6 * MIB
    wait_idle(server)


@pytest.mark.parametrize("route", ROUTES, ids=" ".join)
def test_a_client_that_stalls_holds_no_permit_and_one_that_leaves_holds_nothing(server, route):
    for method in ("GET", "POST", "PUT"):
        with send(server, route, method, "large", content_length=100, expect="100-continue") as connection:
            # The server either waits for the body now, or has responded without it.
            assert connection.recv(5) == b"HTTP/"
            assert_permit_is_free(server)
    query(server, route, "large").close()
    wait_idle(server)


def test_every_stalled_body_gets_a_response(clew):
    server = start(clew, "querier.query_timeout=1s", "distributor.body_stall_max=1s")
    with contextlib.ExitStack() as stack:
        stalled = {(method, route): stack.enter_context(send(server, route, method, "a", b"\0", content_length=100))
                   for route in ROUTES for method in ("POST", "PUT")}

        def all_responded():
            readable, *_ = select.select(stalled.values(), [], [], 0)
            waiting = [request for request, connection in stalled.items() if connection not in readable]
            assert not waiting
            return True

        wait_until(all_responded, "every request has a response")
