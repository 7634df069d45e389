"""The logs on the trace page."""

from collections.abc import Callable

from harness import Clew
from test_log_queries import send_failure


def test_the_logs_of_a_trace_are_listed_and_filtered(server: Clew, use: Callable[..., object]) -> None:
    use("list", server, trace=send_failure(server))
