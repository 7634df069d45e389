"""Spans that expired long ago still leave their metrics, unless a full bucket needs the room."""

import contextlib
import time

from cluster import wait_until
from compaction import FAST, blocks, command, fill
from faulty_store import OVER_QUOTA, FaultyStore
from harness import Clew, Start
from ledger import Ledger
from stores import moto, s3_settings

SETTINGS = (*FAST, "compactor.retention.age=12h")


def restart_days_later(server: Clew) -> None:
    """Nothing expires until `trust_clock`."""
    server.errors_expected = True
    assert server.stop() == 0
    server.start(env={"FAILPOINTS": f"clock::ahead=return({3 * 86_400})"})
    wait_until(lambda: "no node was running" in command(server, "cluster", "trust-clock").stdout, "the pause is known")


def trust_clock(server: Clew) -> None:
    assert command(server, "cluster", "trust-clock", "--yes").returncode == 0


def test_spans_that_expired_while_the_node_was_off_leave_their_rollups(clew: Start) -> None:
    server = clew(*SETTINGS)
    fill(Ledger(server), server, 1)
    restart_days_later(server)
    trust_clock(server)
    wait_until(lambda: not any(block["spans"] for block in blocks(server)), "the spans are gone")
    assert [block["spans"] for block in blocks(server)] != []


def test_retention_frees_a_bucket_that_has_no_room_for_rollups(clew: Start) -> None:
    with contextlib.closing(moto()) as store, contextlib.closing(FaultyStore(store.port)) as proxy:
        server = clew(*s3_settings(proxy.port, f"/{time.time_ns()}"), *SETTINGS)
        fill(Ledger(server), server, 1)
        restart_days_later(server)
        proxy.rejects = lambda sent: OVER_QUOTA if sent.command == "PUT" else None
        trust_clock(server)
        wait_until(lambda: not blocks(server), "the spans are gone")
        assert "cannot keep the metrics of expired spans" in server.log_text()
        proxy.rejects = lambda _: None
        assert server.stop() == 0
