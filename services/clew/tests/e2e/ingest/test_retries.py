"""A head drops exact copies of recent spans, and nothing else."""

import time

import ledger as books
from harness import run_clew

TRACE = bytes(range(16))


def test_only_an_exact_copy_is_dropped_and_only_until_a_deletion(clew):
    server = clew("ingester.retry_window=1h")
    ledger, start = books.Ledger(server), time.time_ns()

    def send(name, **resource):
        assert ledger.send(books.request([books.span(TRACE, b"\x01" * 8, name=name, start=start)], **resource))
        assert server.trace_spans(TRACE.hex()) == ["01" * 8]
        return server.metric("clew_ingester_duplicate_spans_total")

    assert [send("pay"), send("pay"), send("paid"), send("pay", service="other")] == [0, 1, 1, 1]
    assert run_clew("delete", "--url", server.url, "--trace-id", TRACE.hex()).returncode == 0
    assert server.get(f"/api/traces/{TRACE.hex()}").status == 404
    assert ledger.send(ledger.batch())
    assert send("pay") == 1
