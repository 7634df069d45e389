"""Search, comparisons and charts of the web UI, in a real browser."""

import time

import pytest

from cluster import when_complete
from ledger import MILLISECOND, SECOND, Ledger, request, span

MESSAGE = '🚀 rpc error: code = Unavailable desc = "db-7" <b>refused</b> (after 3 tries)'
REQUEST_ID = "5f0c2a9e-7b1d-4c55-9a3e-0d6f8b2c4e71"
LONG = "very-long-name-" * 12


@pytest.fixture(scope="module")
def shop(clew_of_module):
    """In the tenant `shop`, 120 requests to `web` call `cart`, whose version 2 made the oldest 30 slow.

    Request n takes 20 + n ms, or 1000 + 10 n ms from 90 on, so the slowest is the oldest. The tenant `many` has
    1,000 services with four operations each.
    """
    server = clew_of_module("multitenancy_enabled=true", "querier.query.series_max=2000")
    ledger = Ledger(server, metadata=[("x-scope-orgid", "shop")])
    now, ids = time.time_ns(), []
    for number in range(120):
        trace_id, (root, served, cached) = ledger.random.randbytes(16), (ledger.random.randbytes(8) for _ in range(3))
        start, is_slow = now - (120 + 10 * number) * SECOND, number >= 90
        took = (1000 + 10 * number if is_slow else 20 + number) * MILLISECOND
        # Both types occur, as with services in different languages.
        customer = number % 60 if number < 60 else str(number % 60)
        entry = span(trace_id, root, name="GET /cart", start=start, duration=took, customer__id=customer,
                     status=2 if number in (42, 43, 102) else 0)
        if number == 43:
            entry.status.message = MESSAGE
        work = span(trace_id, served, root, name="load", start=start, duration=took - 10 * MILLISECOND,
                    request__id=REQUEST_ID if number == 7 else str(number))
        cache = span(trace_id, cached, served, name="GET", start=start, kind=3, db__system="redis")
        message = request([entry], "web")
        message.MergeFrom(request([work, cache], "cart", service__version="2" if is_slow else "1",
                                  cloud__region=f"region-{number % 2}"))
        assert ledger.send(message)
        ids.append({"trace": trace_id.hex(), "span": served.hex()})

    ledger = Ledger(server, metadata=[("x-scope-orgid", "many")])
    message = request([], "none")
    for number in range(1000):
        spans = [span(ledger.random.randbytes(16), ledger.random.randbytes(8), name=f"{LONG}{each}",
                      start=now - 300 * SECOND, note="x" * 300 + "needle" + "y" * 300) for each in range(4)]
        message.MergeFrom(request(spans, f"{LONG}{number}"))
    assert ledger.send(message, timeout=60)
    for tenant in ["shop", "many"]:
        when_complete(lambda tenant=tenant: server.trace_spans("ff" * 16, {"X-Scope-OrgID": tenant}))
    return server, ids


def test_what_people_type_is_found(shop, use):
    server, ids = shop
    use("typed", server, message=MESSAGE, requestId=REQUEST_ID, **ids[5])


def test_an_id_outside_of_the_range_is_found_in_everything_stored(shop, use):
    use("everywhere", shop[0], requestId=REQUEST_ID)


def test_order_pages_and_export_cover_the_whole_range(shop, use):
    use("list", shop[0])


def test_a_box_filters_and_like_is_compared_with_like(shop, use):
    use("compare", shop[0])


def test_charts_have_exact_figures_and_lead_to_traces(shop, use):
    use("charts", shop[0])


@pytest.mark.long
def test_many_services_with_long_names_fit(shop, use):
    use("many", shop[0])
