"""Acknowledged log records stay, or their trace says that they were dropped."""

import time

from cluster import wait_until
from compaction import FAST, blocks
from log_records import SPAN, post, record, send
from stored_logs import only_span, shown, trace_id

INFO, WARN = 9, 13
CAPPED = '{ event:name = "clew.dropped_logs" }'


def finish(server, start, *traces, name="job"):
    spans = [{"traceId": trace_id(trace), "spanId": SPAN, "name": name, "startTimeUnixNano": start,
              "endTimeUnixNano": time.time_ns()} for trace in traces]
    assert post(server, "traces", {"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).status == 200


def log(server, trace, texts, severity=INFO, **fields):
    now = time.time_ns()
    records = [record(text, traceId=trace_id(trace), severityNumber=severity, timeUnixNano=now + at, **fields)
               for at, text in enumerate(texts)]
    assert send(server, *records).status == 200


def lines(numbers):
    return [f"line {number:04}" for number in numbers]


def test_a_silent_job_keeps_its_records_or_their_number(clew):
    server = clew(*FAST, "compactor.fan_in=100", "trace_horizon=1s", "metastore.shards=1")
    start = time.time_ns()
    log(server, 1, lines(range(3)), flags=1)
    log(server, 2, lines(range(3)))
    server.flush()
    wait_until(lambda: server.metric("clew_compactor_dropped_log_records_total") > 0
               and [block["level"] for block in blocks(server)] == [1], "the orphan check")
    finish(server, start, 1, 2)
    sampled, other = (server.get(f"/api/v2/traces/{trace_id(trace)}").json() for trace in (1, 2))
    assert shown(server, 1) == lines(range(3)) and "status" not in sampled
    assert server.found_ids('{ "line 0001" }') == [trace_id(1)]
    assert only_span(server, 2)["droppedEventsCount"] == 3
    assert other["status"] == "PARTIAL" and "3 log records were dropped" in other["message"]
    assert server.found_ids(CAPPED) == [trace_id(2)]
    missed = server.get("/api/search", q='{ "line 0001" }').json()
    assert missed["status"] == "PARTIAL" and "trace_horizon" in missed["message"], missed
    assert "status" not in server.get("/api/search", q='{ "line 0001" && name = "other" }').json()


def test_the_cap_keeps_the_highest_levels_and_both_ends(clew):
    server = clew(*FAST, "metastore.shards=1", "compactor.fan_in=2")
    start = time.time_ns()
    log(server, 1, lines(range(1_200)))
    log(server, 1, ["disk is full"], WARN)
    log(server, 2, lines(range(2_100)))
    log(server, 2, ["disk is full"], WARN)
    log(server, 3, ["all is well"])
    finish(server, start, 1, 2, 3)

    def check(capped):
        assert shown(server, 1) == ["disk is full", *lines([*range(500), *range(701, 1_200)])]
        assert [only_span(server, trace)["droppedEventsCount"] for trace in (1, 2)] == [201, 1_101]
        assert sorted(server.found_ids('{ "disk is full" }')) == [trace_id(1), trace_id(2)]
        assert sorted(server.found_ids(CAPPED)) == [trace_id(trace) for trace in capped]
        assert len(only_span(server, 2)["events"]) == 1_000
    # A head has room for more records than a merge keeps.
    check([2])
    server.flush()
    finish(server, start, 4)
    server.flush()
    wait_until(lambda: [block["level"] for block in blocks(server)] == [1], "a merge")
    check([1, 2])
    missed = server.get("/api/search", q='{ "line 0600" }').json()
    assert missed["status"] == "PARTIAL" and "trace_logs_max" in missed["message"] and not missed.get("traces")
    for complete in ('{ "disk is full" }', '{ "line 0600" && name = "other" }', '{ name = "other" }'):
        assert "status" not in server.get("/api/search", q=complete).json(), complete
    now = int(time.time())
    for query, is_marked in (('{ "line 0600" }', True), ('{ "line 0600" && name = "other" }', False)):
        counted = server.get("/api/metrics/query", q=query + " | count_over_time()", start=now - 900, end=now + 60)
        assert ("trace_logs_max" in counted.json().get("message", "")) == is_marked, counted


def test_a_long_span_has_its_early_records_in_a_late_range(server):
    now, hour = int(time.time()), 3_600
    start = (now - 3 * hour) * 10**9
    early = record("disk is full", traceId=trace_id(1), severityNumber=WARN, timeUnixNano=start + 10**9, flags=1)
    assert send(server, early).status == 200
    server.flush()
    finish(server, start, 1, 2)
    recent = {"start": now - 600, "end": now + 60}
    for _ in ("in the head", "in a block"):
        assert server.found_ids('{ "disk is full" }', **recent) == [trace_id(1)]
        assert server.found_ids('{ !"disk is full" }', **recent) == [trace_id(2)]
        server.flush()
