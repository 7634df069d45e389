"""A look-up by ID returns the whole trace, whatever time range comes with it."""

import json
import time

from harness import Clew, http
from ledger import SECOND, Ledger, request, span


def test_a_range_that_covers_a_part_of_a_trace_returns_all_of_it(server: Clew) -> None:
    ledger, now = Ledger(server), int(time.time())
    trace, root, child = (ledger.random.randbytes(length) for length in (16, 8, 8))
    for part in (span(trace, root, start=(now - 600) * SECOND), span(trace, child, root, start=(now - 60) * SECOND)):
        assert ledger.send(request([part]))
        server.flush()
    for start in (now - 610, now - 70):
        window = {"start": start, "end": start + 20}
        for path in (f"/api/traces/{trace.hex()}", f"/api/v2/traces/{trace.hex()}"):
            assert server.get(path, **window).text.count('"spanId"') == 2, path
        outline = f"/api/v2/traces/{trace.hex()}/outline"
        assert server.get(outline, **window).json() == server.get(outline).json()
        sides = {"base": {"traceId": trace.hex(), **window}, "compare": {"traceId": trace.hex()}}
        diff = http("POST", f"{server.url}/api/v2/traces/diff", json.dumps(sides).encode(), server.headers).json()
        assert diff["base"] == diff["compare"]
