"""The real shop, running: behind a collector, and with SDKs that send straight to Clew."""

import time

import pytest

from cluster import wait_until
from real_shop import BUGS, assert_logged_exception, map_counts, otlp_url

# isort: split
from live_shop import is_installed, running_shop
from recorder import run_experiment
from recording import load_manifest
from replay import replay_once

pytestmark = [
    pytest.mark.long,
    # The shop has fixed addresses.
    pytest.mark.xdist_group("shop"),
]


@pytest.fixture(autouse=True)
def installed():
    if not is_installed():
        pytest.skip("the shop is not installed: run make shop-programs")


def next_minute():
    return (int(time.time()) // 60 + 1) * 60


@pytest.mark.parametrize("name", ["bad-input", "exceptions-as-logs"])
def test_sdks_need_only_the_endpoint(clew, name):
    server = clew()
    with running_shop(otlp_url(server), collector=False) as shop:
        start = next_minute() - 60
        run_experiment(shop, name)
        window, ledger = {"start": start, "end": next_minute()}, shop.ledger()

        def has_every_exception():
            for bug in BUGS.values():
                assert_logged_exception(server, window, ledger, bug)
            return True

        wait_until(has_every_exception, "the logged exceptions")


def test_behind_a_collector_the_map_equals_the_ledger_and_so_does_a_new_recording(clew, server, tmp_path):
    live = clew()
    with running_shop(otlp_url(live)) as shop:
        # The libraries make calls of their own when they start, which no ledger has.
        run_experiment(shop, "cold-start", seconds=3)
        first_line = len(shop.ledger_lines())
        start = next_minute()
        wait_until(lambda: time.time() >= start, "a new minute", timeout=120)
        for name in ("healthy", "held-lock", "rate-limited", "missing-column"):
            run_experiment(shop, name, seconds=5, directory=tmp_path)
        window, ledger = {"start": start, "end": next_minute()}, shop.ledger(first_line)

        def equals_ledger():
            assert map_counts(live, window) == (ledger.requests, ledger.calls)
            return True

        wait_until(equals_ledger, "the counts of the ledger")

    replay_once(otlp_url(server), server.headers["x-scope-orgid"], "missing-column", start, directory=tmp_path)
    recorded = load_manifest(tmp_path)["missing-column"].ledger
    assert map_counts(server, {"start": start - 300, "end": start}) == (recorded.requests, recorded.calls)
