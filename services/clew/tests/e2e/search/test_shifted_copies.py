"""A trace that is sent again with other times is sorted by the copy that counts."""

import itertools
import time

import pytest

from ledger import Ledger, request, span

MS = 10**6
TRACES = 150


@pytest.fixture(scope="module")
def shared(clew_of_module):
    return clew_of_module("multitenancy_enabled=true")


def all_pages(server, headers, query, **parameters):
    found = []
    while True:
        page = server.search(query, headers=headers, limit=23, **parameters)
        found += [int(trace["traceID"], 16) for trace in page["traces"]]
        if "nextCursor" not in page:
            return found
        parameters["cursor"] = page["nextCursor"]


@pytest.mark.parametrize("shift_seconds", [600, 86_400])
@pytest.mark.parametrize("flush_between", [False, True])
def test_pages_have_every_trace_in_order(shared, flush_between, shift_seconds):
    headers = {"x-scope-orgid": f"shifted-{flush_between}-{shift_seconds}"}
    ledger, times = Ledger(shared, metadata=tuple(headers.items())), {}
    now = time.time_ns()

    def send(numbers, base):
        spans = []
        for number in numbers:
            times[number] = {"start": base + number * 100 * MS, "duration": (number * 37 % 151) * MS}
            spans += [span(number.to_bytes(16, "big"), bytes([at] * 8), **times[number]) for at in (1, 2)]
        assert ledger.send(request(spans))

    def check():
        window = {"start": now // 10**9 - 2 * shift_seconds, "end": now // 10**9}
        for query in ("{}", "{ name = `op` }", "{ name = `op` } | count() > 1"):
            for sort, order in itertools.product(("start", "duration"), ("asc", "desc")):
                expected = [n for _, n in sorted(((of[sort], n) for n, of in times.items()), reverse=order == "desc")]
                assert all_pages(shared, headers, query, sort=sort, order=order, **window) == expected, (query, sort)
            newest = shared.search(query, headers=headers, limit=2, **window)["traces"]
            assert [int(trace["traceID"], 16) for trace in newest] == [60, 59]

    send(range(1, TRACES + 1), now - (shift_seconds + 60) * 10**9)
    if flush_between:
        shared.flush()
    send(range(1, 61), now - 60 * 10**9)
    check()
    shared.flush()
    check()
