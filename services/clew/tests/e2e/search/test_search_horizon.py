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


def steps_named(name, response):
    return [step for step in response["explain"]["steps"] if step["step"] == name]


def test_a_full_page_only_looks_for_the_traces_that_start_in_its_period(clew):
    server = clew("metastore.shards=1", "compactor.poll_interval=1h")
    ledger, base = Ledger(server), int(time.time()) - 900
    ids = ledger.random.randbytes
    early, newest = [ids(16) for _ in range(5)], ids(16)

    def flush(*spans):
        assert ledger.send(request([span(trace, ids(8), start=(base + second) * 10**9, name=name)
                                    for trace, second, name in spans]))
        server.flush()

    first, second = ids(16), ids(16)
    flush(*[(trace, 10, "other") for trace in early], (first, 20, "wanted"), (second, 21, "wanted"),
          *[(ids(16), 15, "wanted") for _ in range(3)], (newest, 30, "other"))
    for minute, trace in enumerate([*early, newest], 2):
        flush((trace, 60 * minute, "wanted"))
    found = server.search('{ name = "wanted" }', start=base, end=base + 60, limit=2, explain="true")
    assert [trace["traceID"].zfill(32) for trace in found["traces"]] == [newest.hex(), second.hex()]
    assert [step["candidates"] for step in steps_named("search the trace horizon", found)] == [1]


def test_split_traces_with_too_few_spans_for_a_count_are_not_gathered(clew):
    server = clew("metastore.shards=1", "compactor.poll_interval=1h")
    ledger, base = Ledger(server), int(time.time()) - 900
    ids = ledger.random.randbytes
    sizes = {ids(16): 3 if number == 0 else 2 for number in range(100)}
    for second in (10, 20):
        assert ledger.send(request([span(trace, ids(8), start=(base + second) * 10**9)
                                    for trace, size in sizes.items() for _ in range(size)]))
        server.flush()
    found = server.search("{} | count() > 5", start=base, end=base + 60, explain="true")
    assert [trace["traceID"].zfill(32) for trace in found["traces"]] == [next(iter(sizes)).hex()]
    assert [step["places"] for step in steps_named("gather split traces", found)] == [1]
