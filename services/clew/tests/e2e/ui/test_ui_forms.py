"""Forms that are empty, stale or clicked twice, and pages that keep their scope and range, in a real browser."""

import time
from collections.abc import Callable

import pytest

import trace_files
from harness import Clew
from ledger import SECOND, Ledger, request, span
from scoped_services import send_services

CONFIGURED = "keep 50% after 9h"
COMPARED, USUAL = b"\x11" * 16, b"\x22" * 16


@pytest.fixture(scope="module")
def shop(clew_of_module: Callable[..., Clew]) -> Clew:
    server = clew_of_module("multitenancy_enabled=true", f"compactor.sampling.rules=[{CONFIGURED}]").as_tenant("shop")
    send_services(server)
    ledger, now = Ledger(server, seed=2), time.time_ns()

    def send(ago: int, trace: bytes = b"", version: str = "2", environment: str = "staging", **fields: object) -> None:
        trace = trace or ledger.random.randbytes(16)
        sent = span(trace, ledger.random.randbytes(8), start=now - ago * SECOND, **fields)
        assert ledger.send(request([sent], "till", service__version=version, deployment__environment=environment))

    send(20 * 86_400, name="POST /refund", status=2, order="order-48213")
    send(300, COMPARED, name="GET /", duration=SECOND)
    send(310, USUAL, name="GET /")
    # Each pair would have the median, if it counted.
    for ago in (320, 330):
        send(ago, version="1", name="GET /", duration=2 * SECOND)
        send(ago, environment="production", name="GET /", duration=2 * SECOND)
        send(ago + 7_200, name="GET /", duration=2 * SECOND)
    unnamed = request([span(b"\x33" * 16, b"\x33" * 8, name="GET /unnamed", start=now - 300 * SECOND, status=2)])
    del unnamed.resource_spans[0].resource.attributes[:]
    assert ledger.send(unnamed)
    return server


def test_forms_lose_no_change_and_act_once(shop: Clew, use: Callable[..., None]) -> None:
    use("forms", shop, configured=CONFIGURED)


def test_pages_keep_their_scope_and_range(shop: Clew, use: Callable[..., None]) -> None:
    file = trace_files.dump(trace_files.otlp("a" * 32)).decode()
    use("pages", shop, compared=COMPARED.hex(), usual=USUAL.hex(), file=file)
