"""Rates, errors and durations outlive the spans that they were counted from."""

import time

from harness import http
from ledger import Ledger, request, span
from compaction import FAST, blocks, command, fill, wait_for, wait_for_deletions
from span_counts import counted


def test_rollups_outlive_their_spans(clew):
    server = clew(*FAST, "compactor.window=1s")
    ledger = Ledger(server)
    fill(ledger, server, 3)
    assert counted(server) == 3 * 4 * 6
    # Of a deleted trace nothing is kept.
    deleted, *kept = sorted(ledger.acked)
    assert http("POST", f"{server.url}/api/deletions?traceID={deleted}").status == 200
    wait_for_deletions(server)
    assert counted(server) == len(kept) * 6
    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_for(lambda: blocks(server) and all(block["spans"] == 0 for block in blocks(server)), "no spans are left")
    assert server.found_ids("{}", limit=1_000) == []
    assert server.get(f"/api/traces/{kept[0]}").status == 404
    assert counted(server) == len(kept) * 6
    server.kill9()
    server.start()
    assert counted(server) == len(kept) * 6
    checked = command(server, "fsck", "--verify", "--data-dir", str(server.data))
    assert "0 foreign, 0 broken" in checked.stdout, checked
    # A tenant that is removed leaves nothing behind.
    assert http("DELETE", f"{server.url}/api/tenant?name=single-tenant").status == 200
    wait_for(lambda: not blocks(server), "the rollups are gone")
    assert counted(server) == 0


def test_names_with_ids_are_one_operation(clew):
    server = clew("ingester.replace_ids=true")
    ledger = Ledger(server)

    def send(names):
        now = time.time_ns()
        spans = [span(ledger.random.randbytes(16), ledger.random.randbytes(8), name=name, start=now) for name in names]
        assert ledger.send(request(spans))

    def operations():
        answer = server.get("/prometheus/api/v1/label/span_name/values").json()
        return answer["data"]

    send(f"GET /user/{user}" for user in range(50))
    assert operations() == ["GET /user/*"]
    server.flush()
    assert operations() == ["GET /user/*"]
    assert len(server.found_ids('{ name = "GET /user/7" }')) == 1
    # TraceQL knows the names as they are.
    minute = int(time.time()) // 60 * 60
    counted = server.get("/api/metrics/query_range", q="{} | count_over_time() by (name) with (exemplars=false)",
                         start=minute - 120, end=minute + 60, step="60s").json()
    assert len(counted["series"]) == 50, counted
    assert server.metric("clew_ingester_overflow_total") == 0
    # These names have no ids, and are too many for one service.
    send("op " + "".join("abcdefghij"[int(digit)] for digit in str(number)) for number in range(1_500))
    server.flush()
    assert server.metric("clew_ingester_overflow_total") >= 500
    assert any("too many span names" in line and "shop" in line for line in server.log_text().splitlines())
