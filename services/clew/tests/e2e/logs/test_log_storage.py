"""Log records follow their trace through crashes, flushes, merges, sampling, deletion, retention and restores."""

import json
import time

import pytest

from cluster import wait_until
from compaction import FAST, blocks
from harness import Clew, Start, exchange, run_checked
from log_records import SPAN, post, record, send
from separate_metastore import Apart
from stored_logs import log, only_span, shown, trace_id


def finish(server: Clew, *traces: int, now: int = 0) -> None:
    now = now or time.time_ns()
    spans = [{"traceId": trace_id(trace), "spanId": SPAN, "name": "pay", "startTimeUnixNano": now,
              "endTimeUnixNano": now + 1} for trace in traces]
    assert post(server, "traces", {"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).status == 200


def stored(server: Clew, field: str = "logRecords") -> int:
    return sum(block[field] for block in blocks(server))


def wait_for_dropped(server: Clew, records: int) -> None:
    """The carriers of dropped records stay, so `stored` does not show that."""
    wait_until(lambda: server.metric("clew_compactor_dropped_log_records_total") == records
               and server.metric("clew_compactor_jobs_running") == 0, "the orphan check")


def test_early_late_and_repeated_records_show_once(clew: Start) -> None:
    server = clew(*FAST, "compactor.block_spans_max=1000", "trace_logs_max=400")
    flood = [f"line {number}" for number in range(1200)] + ["LAST"]
    log(server, 2, "early", "twice")
    assert only_span(server, 2) == {}
    server.flush()
    finish(server, 1, 2)
    log(server, 1, *flood)
    server.flush()
    log(server, 2, "late", "twice")
    log(server, 1, *flood)
    server.kill9()
    server.start()

    def check() -> None:
        assert shown(server, 2) == ["early", "late", "twice"]
        assert len(shown(server, 1)) == 400 and "LAST" in shown(server, 1)
        assert only_span(server, 1)["droppedEventsCount"] == 801
        assert "801 log records were dropped" in server.get(f"/api/v2/traces/{trace_id(1)}").text
        assert (stored(server, "spans"), stored(server, "splitTraces")) == (2, 0)
        assert server.found_ids("{ status = error }") == []
    check()
    server.flush()
    wait_until(lambda: [block["level"] for block in blocks(server)] == [1, 1], "a merge into two blocks")
    check()
    run_checked("fsck", "--verify", "--data-dir", str(server.data), "--addr", server.rpc_addr)


def test_without_spans_only_errors_stay_and_deletions_reach_them(clew: Start) -> None:
    server = clew(*FAST, "compactor.fan_in=100", "trace_horizon=1s")
    finish(server, 1)
    server.flush()
    for trace, error in enumerate(["ALICE", "ALICE", "BOB", "EVE"], 1):
        log(server, trace, "info", error)
    server.flush()
    wait_for_dropped(server, 3)
    assert [shown(server, 1), shown(server, 2)] == [["ALICE", "info"], ["ALICE"]]
    assert server.found_ids("{}") == [trace_id(1)]

    for selection in (["--query", '{ "alice" }'], ["--trace-id", trace_id(3)]):
        run_checked("delete", "--url", server.url, *selection)
    assert [shown(server, trace) for trace in (1, 2, 3, 4)] == [[], [], [], ["EVE"]]
    wait_until(lambda: stored(server) == 2, "the rewrite")


def test_a_long_job_keeps_its_records_or_says_how_many_it_has_lost(clew: Start) -> None:
    server = clew(*FAST, "compactor.fan_in=100", "trace_horizon=3s")
    start, lines = time.time_ns(), list[str]()
    log(server, 2, "forgotten")

    def is_silent_job_dropped() -> bool:
        lines.append(f"line {len(lines):03}")
        log(server, 1, lines[-1])
        server.flush()
        return server.metric("clew_compactor_dropped_log_records_total") > 0
    wait_until(is_silent_job_dropped, "the orphan check")
    log(server, 2, "done")
    spans = [{"traceId": trace_id(trace), "spanId": SPAN, "name": "job", "startTimeUnixNano": start,
              "endTimeUnixNano": time.time_ns()} for trace in (1, 2)]
    assert post(server, "traces", {"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).status == 200
    assert (shown(server, 1), shown(server, 2)) == (lines, ["done"])
    logging, silent = (server.get(f"/api/v2/traces/{trace_id(trace)}").json() for trace in (1, 2))
    assert "status" not in logging and "1 log record was dropped" in silent["message"]


def test_sampling_reads_records_and_removes_them_with_their_trace(clew: Start) -> None:
    rules = ['keep all when { event.message = "VIP" }', "keep none after 2s"]
    server = clew(*FAST, "trace_horizon=1s", "compactor.window=1s", "compactor.levels=1",
                  "compactor.sampling.traces_per_hour_min=0", f"compactor.sampling.rules={json.dumps(rules)}")
    log(server, 1, "VIP")
    server.flush()
    finish(server, 1, 2)
    log(server, 2, "BESIDE")
    server.flush()
    wait_until(lambda: stored(server, "spans") == 1, "sampling")
    assert shown(server, 1) == ["VIP"] and only_span(server, 1)["name"] == "pay"
    assert only_span(server, 2) == {}


def test_an_orphan_check_reads_few_trace_tables(clew: Start) -> None:
    server = clew(*FAST, "compactor.fan_in=100", "trace_horizon=1s")
    now = time.time_ns()
    for trace in range(1, 11):
        finish(server, trace, now=now)
        server.flush()
    records = [record("info", traceId=trace_id(trace), timeUnixNano=now) for trace in range(1, 12)]
    assert send(server, *records).status == 200
    server.flush()
    wait_for_dropped(server, 1)
    assert server.metric("clew_compactor_orphan_check_tables_total") == 8
    assert [shown(server, trace) for trace in range(1, 11)] == [["info"]] * 10


def test_records_expire_with_and_without_spans(clew: Start) -> None:
    server = clew(*FAST, "compactor.window=1s")
    log(server, 1, "ALONE")
    server.flush()
    finish(server, 2)
    log(server, 2, "BESIDE")
    server.flush()
    assert stored(server) == 2
    server.stop()
    server.settings.append("compactor.retention.age=1s")
    server.start()
    wait_until(lambda: stored(server) == 0 and [only_span(server, trace) for trace in (1, 2)] == [{}, {}], "retention")
    assert blocks(server), "the rollups stay"


def test_a_full_shard_refuses_records_and_still_takes_spans(clew: Start) -> None:
    server = clew("ingester.head_bytes_max=8MiB", "ingester.flush.bytes_max=4MiB")
    server.errors_expected = True
    away = server.data / "away"
    away.write_text("no folder")
    exchange(server.data / "bucket", away)
    for trace in range(2, 100):
        response = send(server, record("x" * 200_000, traceId=trace_id(trace)))
        if response.status != 200:
            break
        # A look-up waits until the head has the record.
        only_span(server, 1)
    assert response.status == 429 and "memory" in response.text, response
    finish(server, 1)
    assert only_span(server, 1)["name"] == "pay"
    exchange(server.data / "bucket", away)


@pytest.mark.long
@pytest.mark.parametrize("command", ["restore", "rebuild --shards 3"])
def test_a_restored_catalog_has_the_records(clew: Start, command: str) -> None:
    apart = Apart(clew, members=1, ingesters=1)
    [node] = apart.nodes
    wait_until(lambda: log(node, 1, "early") or True, "an acknowledgement")
    apart.flush()
    assert apart.clew("catalog", "backup").returncode == 0
    finish(node, 1)
    log(node, 1, "beside")
    apart.flush()
    log(node, 1, "late")
    apart.lose_metastores()
    apart.start_metastores()
    apart.restore(*command.split())
    apart.wait_restored()
    assert wait_until(lambda: shown(node, 1), "the trace") == ["beside", "early", "late"]
    assert node.found_ids('{ "early" && "beside" && "late" }') == [trace_id(1)]
