"""Failure rules in a real browser."""

import secrets
from collections.abc import Callable

from cluster import wait_until
from harness import Start
from ledger import Ledger, request, span

NAME = "missing/<img src=x onerror=alert(1)>"


def test_a_rule_is_written_and_a_span_leads_to_it(use: Callable, clew: Start) -> None:
    server = clew()
    use("create", server, name=NAME)

    def send_until_marked() -> dict[str, str] | None:
        sent = span(secrets.token_bytes(16), secrets.token_bytes(8), status=2, code=404)
        assert Ledger(server).send(request([sent]))
        ids = {"trace": sent.trace_id.hex(), "span": sent.span_id.hex()}
        return ids if ids["trace"] in server.found_ids("{ status = ok }") else None

    use("follow", server, name=NAME, **wait_until(send_until_marked, "a span that matches"))
