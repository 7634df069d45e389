"""A search that runs out of time returns what the other blocks have."""

import contextlib
import functools
import re
import threading
import time

import pytest

import jaeger_server
import streaming
import zipkin_server
from assistant import Assistant
from cluster import when_complete
from compaction import blocks
from faulty_store import FaultyStore
from harness import http, run_clew
from ledger import MINUTE, SECOND, Ledger, request, span
from stores import moto, s3_settings

ROOT = b"root-001"


def trace_id(number):
    return (number + 1).to_bytes(16, "big")


def numbers(response):
    return [int(trace["traceID"], 16) - 1 for trace in response["traces"]]


class SlowBucket:
    """A server with cold caches, whose chosen blocks do not answer."""

    def __init__(self, server, proxy):
        self.server, self.proxy, self.objects = server, proxy, []

    def flush(self, spans):
        assert Ledger(self.server).send(request(spans))
        self.server.flush()
        self.objects += {block["object"] for block in blocks(self.server)} - set(self.objects)

    @contextlib.contextmanager
    def holding(self, *positions):
        self.server.stop()
        self.server.start()
        when_complete(lambda: self.server.search("{}", start=int(time.time()) + 7_200, end=int(time.time()) + 7_260))
        held, is_released = [self.objects[at] for at in positions], threading.Event()
        self.proxy.denies = lambda asked: any(key in asked.path for key in held) and not is_released.wait(60)
        try:
            yield
        finally:
            is_released.set()


@pytest.fixture
def bucket(clew):
    with contextlib.closing(moto()) as store, contextlib.closing(FaultyStore(store.port)) as proxy:
        with_zipkin = functools.partial(zipkin_server.start, clew,
                                        roles=["distributor", "ingester", "metastore", "querier"])
        server = jaeger_server.start(with_zipkin, *s3_settings(proxy.port, "/slow"), "metastore.shards=1",
                                     "querier.query_timeout=8s")
        server.errors_expected = True
        yield SlowBucket(server, proxy)


def flush_six_traces(bucket, is_split):
    """A block for each trace. A split one goes on in the next block."""
    first = time.time_ns() - 10 * MINUTE
    for number in range(6):
        start = first + number * MINUTE
        child = [span(trace_id(number - 1), b"child-01", ROOT, start=start)] if is_split and number else []
        bucket.flush([span(trace_id(number), ROOT, start=start + SECOND), *child])


@pytest.mark.parametrize("is_split", [False, True])
def test_slow_old_blocks_do_not_hide_the_newest_traces(bucket, is_split):
    flush_six_traces(bucket, is_split)
    server = bucket.server
    with bucket.holding(0, 1):
        first = server.search("{}")
    assert (numbers(first), first["status"]) == ([5, 4, 3, 2], "PARTIAL"), first
    assert numbers(server.search("{}", cursor=first["nextCursor"])) == [1, 0]
    with bucket.holding(0, 1):
        streamed = streaming.Client(f"{server.host}:{server.http_port}")("Search", Query="{}")
    assert [int(trace.traceID, 16) - 1 for trace in streamed[-1].traces] == [5, 4, 3, 2]


def ask_jaeger(server, path):
    return http("GET", f"http://127.0.0.1:{server.jaeger_ports['query']}{path}").text


def ask_jaeger_v3(server):
    period = "query.start_time_min={}&query.start_time_max={}".format(
        *(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + offset)) for offset in (-3_600, 60)))
    return ask_jaeger(server, f"/api/v3/traces?query.service_name=shop&{period}")


@pytest.mark.parametrize("search", [
    pytest.param(lambda server: ask_jaeger(server, "/api/traces?service=shop"), id="jaeger"),
    pytest.param(ask_jaeger_v3, id="jaeger-v3"),
    pytest.param(lambda server: zipkin_server.call(server, "traces").text, id="zipkin"),
    pytest.param(lambda server: Assistant(server, {}, prefix="").text("search_traces", {"query": "{}"}, False),
                 id="mcp"),
    pytest.param(lambda server: run_clew("search", "{}", "--url", server.url).stdout, id="command"),
])
def test_the_newest_traces_come_back_through_every_interface(bucket, search):
    flush_six_traces(bucket, is_split=False)
    with bucket.holding(0, 1):
        text = search(bucket.server)
    found = {int(number) - 1 for number in re.findall(r'(?:\b0{15,31}|"trace(?:ID|_id)": ?")(\d)\b', text)}
    assert found == {5, 4, 3, 2}, text


@pytest.mark.parametrize("is_split", [False, True])
@pytest.mark.parametrize("slow", [3, 5])
def test_a_slow_block_does_not_hide_older_ones(bucket, slow, is_split):
    flush_six_traces(bucket, is_split)
    with bucket.holding(slow):
        response = bucket.server.search("{}")
    assert numbers(response) == [number for number in range(5, -1, -1) if number != slow], response
    assert "slow blocks" in response["message"] and "nextCursor" not in response, response


def test_a_long_trace_is_on_one_page(bucket):
    now = time.time_ns()
    bucket.flush([span(trace_id(0), ROOT, start=now - 300 * MINUTE)])
    bucket.flush([span(trace_id(1), ROOT, start=now - 301 * MINUTE, duration=200 * MINUTE),
                  span(trace_id(2), ROOT, start=now - MINUTE)])
    window = {"start": now // SECOND - 6 * 3_600, "end": now // SECOND}
    for more in range(3, 8):
        bucket.flush([span(trace_id(more), ROOT, start=now - (300 + more) * MINUTE)])
    with bucket.holding(0, *range(2, 7)):
        first = bucket.server.search("{}", **window)
    rest = bucket.server.search("{}", **window, cursor=first["nextCursor"])
    assert (numbers(first), numbers(rest)) == ([2], [0, 1, 3, 4, 5, 6, 7])


def test_the_newest_traces_need_not_wait_for_the_marks_of_all_blocks(bucket):
    first = time.time_ns() - 30 * MINUTE
    for number in range(20):
        start = first + number * MINUTE
        child = [span(trace_id(number - 1), b"child-01", ROOT, start=start)] if number else []
        bucket.flush([span(trace_id(number), ROOT, start=start + SECOND), *child])
    with bucket.holding(*range(14)):
        response = bucket.server.search("{}")
    assert numbers(response) == list(range(19, 13, -1)), response
    assert numbers(bucket.server.search("{}", cursor=response["nextCursor"])) == list(range(13, -1, -1))
