"""A search finds the traces that reach into its range, and leaves the other blocks around it alone."""

import time

from ledger import Ledger, request, span

INTO, OUT_OF, ACROSS, BEFORE, AFTER = (bytes([number]) * 16 for number in range(1, 6))
# The minutes in which each trace has a span. Only the first of each pair matches. The range is minute 5.
MINUTES = {INTO: (1, 5), OUT_OF: (9, 5), ACROSS: (8, 2), BEFORE: (0, 3), AFTER: (7, 10)}


def test_only_traces_that_reach_into_the_range_are_looked_for_around_it(clew):
    server = clew("metastore.shards=1", "compactor.poll_interval=1h")
    ledger, base = Ledger(server), int(time.time()) - 900
    ids = ledger.random.randbytes
    for minute in range(11):
        start = (base + 60 * minute + 10) * 10**9
        spans = [
            span(trace, ids(8), start=start, name="wanted" if minutes[0] == minute else "other")
            for trace, minutes in MINUTES.items()
            if minute in minutes
        ]
        assert ledger.send(request([*spans, span(ids(16), ids(8), start=start)]))
        server.flush()
    query, window = '{ name = "wanted" }', {"start": base + 300, "end": base + 360}
    assert server.found_ids(query, **window) == [OUT_OF.hex(), ACROSS.hex(), INTO.hex()]
    steps = server.search(query, explain="true", **window)["explain"]["steps"]
    assert [step["candidates"] for step in steps if step["step"] == "search the trace horizon"] == [2, 1]
