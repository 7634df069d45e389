"""Flushes while traces arrive and queries run: they split no trace, and restart no query."""

import concurrent.futures
import os

import pytest

from cluster import wait_until
from harness import http
from ledger import Ledger, request
from rounds import counts, spans_of

SETTINGS = ["ingester.flush.spans_max=100", "ingester.flush.drain_max=5m", "compactor.poll_interval=1h"]


def start(clew, *settings, env=None):
    server = clew(*SETTINGS, *settings, env=env)
    return server, Ledger(server)


@pytest.mark.parametrize("setting, is_split", [("metastore.shards=1", False), ("ingester.flush.drain_max=0s", True)])
def test_a_flush_waits_for_the_rest_of_its_traces(clew, setting, is_split):
    server, ledger = start(clew, setting)
    # Until its first flush, a leader may not have loaded its filters, and then marks every trace.
    assert ledger.send(request(spans_of([999], 1)))
    server.flush()
    marked = server.metric("clew_ingester_split_traces_total")
    # Each trace is spread over three requests.
    for step in range(22):
        assert ledger.send(request([each for age in range(3) if 0 <= step - age < 20
                                    for each in spans_of(range(step - age + 1, 201, 20), age + 1)]))
    assert counts(server) == {601}
    server.flush()
    assert counts(server) == {601} and server.metric("clew_ingester_flushes_total") >= 4
    assert server.metric("clew_ingester_flushed_spans_total") == 601
    assert (server.metric("clew_ingester_split_traces_total") > marked) == is_split


@pytest.mark.parametrize("step, replayed", [("uploaded", 200), ("registered", 100), ("dropped", 80)])
def test_drained_spans_count_once_after_a_crash(clew, step, replayed):
    server, ledger = start(clew, env={"FAILPOINTS": f"flush::{step}=return"})
    assert ledger.send(request(spans_of(range(1, 101), 1)))
    assert ledger.send(request(spans_of(range(1, 21), 2) + spans_of(range(101, 111), 1)))
    # This ends the drain, so the crash may come before the acknowledgement.
    ledger.send(request(spans_of(range(111, 181), 1)))
    server.wait_dead()
    server.env.clear()
    server.start()
    assert counts(server) == {200}
    assert server.metric("clew_ingester_spans_total") == replayed
    server.flush()
    assert counts(server) == {200}
    assert len(server.found_ids("{} | count() = 2", limit=100)) == 20


def test_constant_flushes_restart_no_query(clew):
    server, ledger = start(clew, "metastore.shards=4", "ingester.flush.spans_max=5")
    wait_until(lambda: ledger.send(request(spans_of(range(1, 41), 1))), "leaders")

    def write():
        for number in range(2, 30):
            assert ledger.send(request(spans_of(range(1, 41), number)))
            server.flush()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        while not writing.done():
            answer = server.get("/api/search", q="{} | count() > 0", limit=100)
            assert answer.headers["X-Clew-Partial"] is None and len(answer.json()["traces"]) == 40
        writing.result()
    assert server.metric("clew_querier_restarts_total") == 0


def test_queries_do_not_wait_for_blocks_that_are_being_built(clew):
    one_core = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
    server = clew("metastore.shards=4", "querier.leader_wait=25s", launcher=one_core,
                  env={"FAILPOINTS": "flush::building=sleep(3600000)"})
    assert Ledger(server).send(request(spans_of(range(1, 101), 1)))
    with pytest.raises(TimeoutError):
        http("POST", server.url + "/flush", timeout=2)
    assert counts(server) == {100}
