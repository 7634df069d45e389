"""The pin button and the list of pins, in a real browser."""

from collections.abc import Callable

from harness import Start
from pins import QUOTA, send_span
from stored_logs import trace_id


def test_a_trace_is_pinned_listed_and_unpinned(use: Callable[..., None], clew: Start) -> None:
    server = clew(QUOTA)
    for trace in (1, 2):
        send_span(server, trace, "POST /checkout", "x" * 60_000)
    use("pin", server, fitting=trace_id(1), surplus=trace_id(2))
