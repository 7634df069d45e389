"""Merged rollups give the same responses as blocks, whatever happens after they were written."""

from pathlib import Path

from checkpoints import READS as CHECKPOINT_READS
from checkpoints import wait_summed
from compaction import wait_for
from harness import Clew, Start, http
from ledger import CLIENT, SECOND, SERVER
from service_graph import CALLS, Sender, edges, increase

READS = "clew_querier_merged_rollup_reads_total"
ROUNDS = "clew_querier_rollup_merge_rounds_total"
UNMERGED = "clew_querier_unmerged_rollup_periods"
SUBTOTAL_HITS = 'clew_querier_memory_cache_requests_total{cache="subtotals",result="hit"}'


def merged_rollups(server: Clew) -> set[Path]:
    return set((server.data / "bucket" / "merged-rollups").glob("*/[0-9]*-*"))


def send_call(sender: Sender, callee: str) -> bytes:
    root = sender.span(SERVER)
    call = sender.span(CLIENT, root)
    sender.send("shop", [root, call])
    sender.send(callee, [sender.span(SERVER, call)])
    return root.trace_id


def merged_edges(server: Clew) -> dict[tuple[str, ...], float]:
    """Waits until the map comes from a merged rollup, and checks that it is the same all along."""
    first = edges(server)

    def is_merged() -> bool:
        reads = server.metric(READS)
        assert edges(server) == first
        return server.metric(READS) > reads and server.metric(UNMERGED) == 0

    wait_for(is_merged, "a merged rollup is read")
    return first


def wait_for_merges(server: Clew) -> None:
    rounds = server.metric(ROUNDS)
    wait_for(lambda: server.metric(ROUNDS) > rounds + 1 and server.metric(UNMERGED) == 0, "all hours are merged")


def expected(**callees: int) -> dict[tuple[str, ...], float]:
    direct: dict[tuple[str, ...], float] = {("shop", callee, ""): count for callee, count in callees.items()}
    return {("user", "shop", "virtual_node"): sum(callees.values()), **direct}


def test_late_spans_deletions_and_damage_do_not_show(clew: Start) -> None:
    server = clew("querier.merge_rollups_above=1")
    sender = Sender(server)
    send_call(sender, "cart")
    secret = send_call(sender, "secret")
    server.flush()
    assert merged_edges(server) == expected(cart=1, secret=1)
    assert increase(server, CALLS, "service") == {("shop",): 4, ("cart",): 1, ("secret",): 1}
    outdated = merged_rollups(server)

    send_call(sender, "cart")
    assert edges(server) == expected(cart=2, secret=1)
    server.flush()
    assert edges(server) == expected(cart=2, secret=1)
    assert http("POST", f"{server.url}/api/deletions?traceID={secret.hex()}").status == 200
    assert merged_edges(server) == expected(cart=2)
    assert outdated and not outdated & merged_rollups(server)

    server.stop()
    for path in merged_rollups(server):
        path.write_bytes(path.read_bytes()[:-1][::-1])
    server.start()
    assert merged_edges(server) == expected(cart=2)


def test_a_range_that_slides_reuses_the_sum_of_its_middle_until_that_changes(clew: Start) -> None:
    server = clew("querier.merge_rollups_above=1")
    sender = Sender(server)
    # Subtotals are only cached while there are recent blocks.
    send_call(sender, "cart")
    hour = (sender.start // SECOND // 3_600 - 5) * 3_600
    sender.start = hour * SECOND
    # Minute `m` has `m` requests, so each range has another sum.
    spans = [sender.span(SERVER, after=(minute * 60 + 1) * SECOND) for minute in range(60) for _ in range(minute)]
    sender.send("till", spans)
    server.flush()

    def check(first: int, surplus: int) -> None:
        reads, start = server.metric(READS), hour + 60 * first
        health = server.get("/api/service-health", start=start, end=start + 43 * 60, max_age="15s").json()
        assert [each["requests"] for each in health["services"]] == [sum(range(first, first + 43)) + surplus]
        assert server.metric(READS) > reads

    wait_for_merges(server)
    for first in range(1, 9):
        check(first, 0)
    assert server.metric(SUBTOTAL_HITS) >= 8

    sender.send("till", [sender.span(SERVER, after=20 * 60 * SECOND)])
    server.flush()
    wait_for_merges(server)
    # No shared result has this range, but it has the same middle as the last one.
    check(9, 1)


def test_a_busy_hour_is_only_merged_when_it_leaves_the_checkpoint(clew: Start) -> None:
    # With this setting, an hour with 32 KiB of blocks is busy.
    server = clew("querier.merge_rollups_above=1", "compactor.poll_interval=1h")
    sender = Sender(server)
    old, recent = (sender.start // SECOND // 3_600 - age for age in (6, 2))
    for hour in old, recent:
        sender.start = hour * 3_600 * SECOND
        sender.send("till", [sender.span(SERVER, after=(1 + at) * SECOND) for at in range(3_000)])
        server.flush()
    wait_summed(server)
    wait_for_merges(server)
    periods = {tuple(map(int, path.name.split("-")[:2])) for path in merged_rollups(server)}
    quarters = {(old * 60 + minute, 15) for minute in range(0, 60, 15)}
    assert {(start, length) for start, length in periods if length < 1_440} == {(old * 60, 60), *quarters}

    for hour, reads in (old, READS), (recent, CHECKPOINT_READS):
        before = server.metric(reads)
        health = server.get("/api/service-health", start=hour * 3_600, end=(hour + 1) * 3_600).json()
        assert [each["requests"] for each in health["services"]] == [3_000]
        assert server.metric(reads) > before


def test_nothing_is_merged_while_a_head_does_not_respond(clew: Start) -> None:
    server = clew("querier.merge_rollups_above=0")
    send_call(Sender(server), "cart")
    server.flush()
    send_call(Sender(server), "cart")
    server.kill9()

    server.settings.append("querier.merge_rollups_above=1")
    server.log.unlink()
    server.start(wait=False, env={"FAILPOINTS": "head::consume=pause"})
    wait_for(lambda: "leading the shard" in server.log_text(), "the server runs")
    wait_for(lambda: server.metric(ROUNDS) >= 2, "two rounds")
    server.kill9()
    assert not merged_rollups(server)
