"""The real shop, running: behind a collector, and with SDKs that send straight to Clew."""

import time

import pytest

from cluster import wait_until
from real_shop import BUGS, assert_logged_exception, map_counts

# isort: split
from live_shop import is_installed, running_shop
from recorder import run_experiment
from recording import load_manifest
from replay import replay_once

pytestmark = [
    pytest.mark.long,
    # One at a time: the shop has fixed addresses, and its traffic follows the clock.
    pytest.mark.xdist_group("load"),
]


@pytest.fixture(autouse=True)
def installed():
    if not is_installed():
        pytest.skip("the shop is not installed: run make shop-programs")


def next_minute():
    return (int(time.time()) // 60 + 1) * 60


def wait_for_idle_minute(shop):
    """Returns its start and the length of the ledger. A cold service still works on requests whose callers gave up."""
    for _ in range(5):
        lines = len(shop.ledger_lines())
        time.sleep(20)
        start = next_minute()
        time.sleep(max(0, start - time.time()))
        if len(shop.ledger_lines()) == lines:
            return start, lines
    raise AssertionError("the shop does not become idle")


@pytest.mark.parametrize("name", ["bad-input", "exceptions-as-logs"])
def test_sdks_need_only_the_endpoint(clew, name):
    server = clew()
    with running_shop(server.otlp_url, collector=False) as shop:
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
    with running_shop(live.otlp_url) as shop:
        # The libraries make calls of their own when they start, which no ledger has.
        run_experiment(shop, "cold-start", seconds=3)
        start, first_line = wait_for_idle_minute(shop)
        for name in ("healthy", "held-lock", "rate-limited", "missing-column"):
            run_experiment(shop, name, seconds=5, directory=tmp_path)
        window, ledger = {"start": start, "end": next_minute()}, shop.ledger(first_line)

        def equals_ledger():
            assert map_counts(live, window) == (ledger.requests, ledger.calls)
            return True

        wait_until(equals_ledger, "the counts of the ledger")

    replay_once(server.otlp_url, server.headers["x-scope-orgid"], "missing-column", start, directory=tmp_path)
    recorded = load_manifest(tmp_path)["missing-column"].ledger
    assert map_counts(server, {"start": start - 300, "end": start}) == (recorded.requests, recorded.calls)
