"""traces_spanmetrics_size_total is exact, wherever the spans are."""

import collections
import time

from cluster import wait_until
from compaction import FAST
from harness import http
from ledger import Ledger, request, span


def test_sizes_stay_exact_across_flushes_merges_and_deletions(clew):
    server = clew(*FAST, "metastore.shards=1")
    ledger, sent, start = Ledger(server), [], time.time_ns() - 300 * 10**9

    def check():
        expected = collections.Counter()
        for each in sent:
            expected[each.name] += each.ByteSize()
        query = "sum by (span_name) (increase(traces_spanmetrics_size_total[1h]))"
        result = server.get("/prometheus/api/v1/query", query=query).json()["data"]["result"]
        assert {each["metric"]["span_name"]: round(float(each["value"][1])) for each in result} == expected

    # Half of the traces of each flush continue in the next one.
    for first in (1, 51, 101):
        spans = [span(number.to_bytes(16, "big"), ledger.random.randbytes(8), name=f"op{number % 3}", start=start)
                 for number in range(first, first + 100)]
        for each in spans[::9]:
            each.attributes.add(key="body").value.string_value = "x" * ledger.random.randrange(10_000)
        assert ledger.send(request(spans))
        sent += spans
        check()
        server.flush()
        check()
    wait_until(lambda: server.metric("clew_compactor_jobs_total") > 0, "a merge")
    check()
    assert http("POST", f"{server.url}/api/deletions?traceID={sent.pop(0).trace_id.hex()}").status == 200
    check()
