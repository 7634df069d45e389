"""Different spans with the same ID are reported in usage and on their trace."""

import json
from collections.abc import Callable

from cluster import wait_until
from harness import Clew, run_clew
from usage_data import MILLI, UsageLedger

MERGING = ["metastore.shards=1", "compactor.poll_interval=100ms", "compactor.fan_in=3", "compactor.settle=0s",
           "compactor.window=3650d", "compactor.cpu_share=1"]


def test_conflicts_outlast_flushes_and_merges(clew: Callable[..., Clew]) -> None:
    server = clew(*MERGING)
    ledger = UsageLedger(server)
    spans = [ledger.span(status=2), ledger.span(status=2)]

    def retry(at: int) -> None:
        spans[at].status.code = 0
        spans[at].start_time_unix_nano += 100 * MILLI
        spans[at].end_time_unix_nano += 100 * MILLI
        ledger.add("ebpf", spans[at])

    def check(*expected: bool) -> None:
        found = [(row["service"], row["kind"], row["spans"]) for row in ledger.usage()["findings"]]
        assert found == ([("ebpf", "span_id_conflict", sum(expected))] if any(expected) else [])
        for span, is_marked in zip(spans, expected, strict=True):
            path = f"/api/v2/traces/{span.trace_id.hex()}"
            assert str(server.get(path).json()).count("clew.span_id_conflict") == is_marked
            outline = server.get(f"{path}/outline").json()
            assert outline.get("conflicts") == ([span.span_id.hex()] if is_marked else None)
            assert outline["spans"]["status"] == [span.status.code]

    ledger.add("ebpf", *spans)
    retry(0)
    check(True, False)
    server.flush()
    retry(1)
    check(True, True)
    server.flush()
    ledger.add("ebpf", *spans)
    ledger.send()
    server.flush()
    wait_until(lambda: server.metric("clew_compactor_duplicate_spans_total") >= 3, "a merge")
    listing = ["block", "list", "--json", "--addr", server.rpc_addr]
    wait_until(lambda: len(json.loads(run_clew(*listing).stdout)) == 1, "one block")
    check(True, True)
