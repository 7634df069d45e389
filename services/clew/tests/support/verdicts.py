"""Compares the verdict on a cluster with what its writes and queries really do."""

from collections.abc import Callable
from typing import Any

from cluster import PATIENCE_OF_CLIENTS, Cluster, ClusterLedger, wait_until
from harness import Clew
from ledger import Ledger

Verdict = dict[str, Any]
Expectation = Callable[[Verdict], bool]

# With this many traces, a request has some for every shard.
TRACES = 60


def fetch_verdict(node: Clew) -> Verdict:
    return dict(node.get_json("/status/health")["verdict"])


def runbooks(verdict: Verdict) -> list[str]:
    """Leaves out a full disk, because that may be the one of the machine that runs the tests."""
    return [problem["runbook"] for problem in verdict["problems"] if problem["runbook"] != "ClewDiskAlmostFull"]


def is_healthy(verdict: Verdict) -> bool:
    return not runbooks(verdict) and verdict["failures_tolerated"] == 1


def lacks(node: Clew) -> Expectation:
    """One of three nodes is gone, and the others carry on."""
    return lambda verdict: (verdict["headline"] == "Clew is degraded: 1 of 3 nodes does not answer."
                            and verdict["problems"][0]["advice"].startswith(f"Start {node.name}.")
                            and (verdict["queries"], verdict["failures_tolerated"]) == ("full", 0))


def is_down(verdict: Verdict) -> bool:
    return bool(verdict["headline"] == "Clew is down: 2 of 3 nodes do not answer." and verdict["writes"] == "none")


class VerdictChecker:
    def __init__(self, cluster: Cluster, ledger: Ledger) -> None:
        """Its writes go into the books of `ledger`."""
        self.writer = ClusterLedger(cluster, seed=-1 << 64)
        self.writer.acked, self.writer.unknown, self.writer.lock = ledger.acked, ledger.unknown, ledger.lock

    def check(self, node: Clew, is_expected: Expectation) -> Verdict:
        """Waits until a node's verdict is the expected one, and its own writes and queries bear it out. The fault
        has to last, so that a wrong verdict stays wrong."""
        def agrees() -> Verdict:
            verdict = fetch_verdict(node)
            assert is_expected(verdict), verdict
            is_accepted, is_complete = self._write(node), self._query(node)
            seen = f"accepted: {is_accepted}, complete: {is_complete}, {verdict}"
            assert verdict["writes"] == ("full" if is_accepted else "none"), seen
            # While the bucket fails, caches may have all that a query needs.
            if "ClewBucketErrors" not in runbooks(verdict):
                assert (verdict["queries"] == "full") == is_complete, seen
            return verdict

        return dict(wait_until(agrees, f"a true verdict from {node.name}"))

    def _write(self, node: Clew) -> bool:
        self.writer.connect()
        self.writer.stub = self.writer.stubs[node.otlp_grpc]
        return bool(Ledger.send(self.writer, self.writer.batch(traces=TRACES, spans=1), timeout=PATIENCE_OF_CLIENTS))

    def _query(self, node: Clew) -> bool:
        """Nothing matches, so it has to ask every shard."""
        try:
            response = node.get("/api/search", q='{ name = "nothing" }', timeout=PATIENCE_OF_CLIENTS)
        except OSError:
            return False
        return bool(response.status == 200 and response.json().get("status") != "PARTIAL")
