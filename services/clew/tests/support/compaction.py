"""Settings for quick compaction, and ways to fill, list and wait for blocks."""

import json
import time

from harness import run_clew

# Clocks so short that everything happens within seconds.
FAST = [
    "compactor.poll_interval=100ms",
    "compactor.lease=3s",
    "compactor.fan_in=3",
    "compactor.settle=0s",
    # Blocks of different windows are never merged, and the default window ends at midnight.
    "compactor.window=3650d",
    "compactor.cpu_share=1",
    "compactor.deletion_delay=0s",
    "compactor.orphan_interval=500ms",
    "compactor.grace=11s",
    "querier.view_age_max=1s",
    "querier.query_timeout=10s",
]


def wait_for(condition, what, timeout=120):
    until = time.monotonic() + timeout
    while time.monotonic() < until:
        if condition():
            return
        time.sleep(0.1)
    raise AssertionError(f"not within {timeout} s: {what}")


def bucket(server):
    """The objects in the bucket."""
    root = server.data / "bucket"
    return {str(path.relative_to(root)) for path in root.rglob("*.clew")}


def command(server, *arguments):
    return run_clew(*arguments, "--addr", server.rpc_addr)


def blocks(server):
    """The blocks that the catalog lists."""
    answer = command(server, "block", "list", "--json")
    assert answer.returncode == 0, answer.stderr
    return json.loads(answer.stdout)


def settle(server, objects=None):
    """Waits until nothing is left to merge or to delete; the bucket is the catalog then."""
    seen = []

    def is_settled():
        live = {block["object"] for block in blocks(server)}
        idle = server.metric("clew_compactor_jobs_running") == 0
        few = objects is None or len(live) <= objects
        seen.append(sorted(live) if idle and few and live == bucket(server) else None)
        # A job may be about to begin.
        return len(seen) > 5 and seen[-1] is not None and seen[-5:] == [seen[-1]] * 5
    wait_for(is_settled, "the bucket holds what the catalog lists", timeout=90)


def wait_for_deletions(server, headers=None):
    """Waits until the record says that all that was deleted is physically gone."""
    def are_done():
        listed = server.get("/api/deletions", headers=headers).json()["deletions"]
        return listed and all(deletion["done"] for deletion in listed)
    wait_for(are_done, "the bytes are gone", timeout=90)


def fill(ledger, server, flushes, start=0):
    for number in range(start, start + flushes):
        assert ledger.send(ledger.batch(traces=4, spans=6, number=number))
        server.flush()


def files_with(text, *directories):
    """Blocks are compressed, so this shows nothing about them."""
    def has_text(path):
        try:
            return text.encode() in path.read_bytes()
        except (FileNotFoundError, IsADirectoryError):
            return False
    return [path for directory in directories for path in directory.rglob("*") if has_text(path)]


def stored_spans(server):
    return sum(block["spans"] for block in blocks(server))
