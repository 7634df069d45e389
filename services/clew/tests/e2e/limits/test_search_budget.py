"""A long value that every span of a search repeats is refused before it is copied for all of them."""

from ledger import Ledger, request, span

LONG = "x" * 200_000


def test_selected_values_stay_within_the_memory_for_reads(clew):
    server = clew("read_memory_max=128MiB")
    message = request([span(bytes([trace]) * 16, bytes([number]) * 8)
                       for trace in range(1, 41) for number in range(1, 101)], long=LONG)
    message.resource_spans[0].scope_spans[0].scope.name = LONG
    assert Ledger(server).send(message)
    before = server.peak_bytes()
    for _ in ("in the head", "in a block"):
        for field in ("instrumentation:name", "resource.long"):
            query = f"{{}} | select({field})"
            answer = server.get("/api/search", q=query, spss=100, limit=40)
            assert answer.status == 400 and "memory" in answer.text, answer
            assert server.peak_bytes() - before < 400e6, f"{field}: all copies take 800 MB"
        # These fit, but only in a second attempt.
        traces = server.search(query, spss=5, limit=18)["traces"]
        assert sum(each["attributes"][0]["value"] == {"stringValue": LONG}
                   for trace in traces for each in trace["spanSets"][0]["spans"]) == 90
        server.flush()
