"""Measures how the cost of queries grows with the cluster, at the same traffic per shard.

Every role runs as a process of its own, so that CPU time can be read for each. A shard gets five
minutes of production traffic, of which about a fifth stays in its head. The queries are then refreshed
like a dashboard, with a few new spans in between: first without `max_age`, and then with it.
"""

import argparse
import contextlib
import json
import secrets
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster import wait_until
from harness import Clew, assert_ok, http
from production_traffic import send_backdated
from watch_cost import cpu_seconds

TRAFFIC_SECONDS = 300
FAULT_SECONDS = 120
REFRESHES = 4
MAX_AGE_SECONDS = 15

# The spans per second of a shard at which flushes have their default size.
FULL_RATE = 3_400
FLUSH_SPANS = 400_000

Query = tuple[str, dict[str, str | int]]


class SplitCluster:
    """A cluster whose nodes have one role each."""

    def __init__(self, nodes: list[Clew]) -> None:
        self.nodes = nodes
        self.distributor = next(node for node in nodes if node.roles == ["distributor"])
        # The last querier is not the one that plans checkpoints.
        self.querier = nodes[-1]

    def measure(self, work: Callable[[], object]) -> list[float]:
        """The CPU seconds of each node during `work`."""
        before = [cpu_seconds(node) for node in self.nodes]
        work()
        return [cpu_seconds(node) - earlier for node, earlier in zip(self.nodes, before, strict=True)]

    def wait_for_rest(self) -> None:
        wait_until(lambda: max(self.measure(lambda: time.sleep(7))) < 0.4, "the cluster to come to rest", 1_800)

    def send_spans(self, count: int, second: int) -> None:
        times = {"startTimeUnixNano": str(second * 10**9), "endTimeUnixNano": str(second * 10**9 + 10**6)}
        spans = [{"traceId": secrets.token_hex(16), "spanId": secrets.token_hex(8), "name": "refresh", **times}
                 for _ in range(count)]
        resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "checkout"}}]}
        body = json.dumps({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]}).encode()
        assert_ok(http("POST", self.distributor.otlp_http, body, {"Content-Type": "application/json"}), "new spans")

    def query_cost(self, query: Query, max_age: dict[str, str]) -> float:
        """The CPU seconds of all nodes for a query, which has to be complete."""
        path, parameters = query

        def fetch() -> None:
            response = self.querier.get(path, timeout=300, **parameters, **max_age)
            assert_ok(response, path)
            if missing := response.headers["X-Clew-Partial"]:
                raise SystemExit(f"incomplete: {path}: {missing}")

        return sum(self.measure(fetch))


@contextlib.contextmanager
def run_cluster(shards: int, rate: int) -> Iterator[SplitCluster]:
    roles = ["metastore", "distributor", "compactor"]
    roles += ["ingester"] * max(3, shards) + ["querier"] * max(1, shards // 2)
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(contextlib.closing(Clew(roles=[role]))) for role in roles]
        bucket = nodes[0].dir / "bucket"
        bucket.mkdir()
        settings = [f"metastore.members=[{nodes[0].rpc_addr}]", f"bucket.url={bucket}", f"metastore.shards={shards}",
                    f"ingester.flush.spans_max={FLUSH_SPANS * rate // FULL_RATE}", "ingester.flush.age_target=30m",
                    "ingester.flush.age_max=30m", "querier.incidents.enabled=false",
                    # So many processes on one machine would otherwise miss heartbeats.
                    "ingester.raft_heartbeat=500ms", "metastore.raft_heartbeat=500ms"]
        for number, node in enumerate(nodes):
            node.settings = [f"node.name={roles[number]}-{number:02}", *settings]
            node.start(wait=False)
        for node in nodes:
            node.wait_ready(180)
        yield SplitCluster(nodes)


def ingest(cluster: SplitCluster, start: int, rate: int) -> None:
    fault = f"slow-service,service=checkout,delay=300ms,from={TRAFFIC_SECONDS - FAULT_SECONDS}s,for={FAULT_SECONDS}s"
    send_backdated(cluster.distributor, cluster.querier, start, TRAFFIC_SECONDS, rate, f"--fault={fault}")
    cluster.wait_for_rest()


def dashboard(start: int) -> dict[str, Query]:
    end = start + TRAFFIC_SECONDS
    period: dict[str, str | int] = {"start": start, "end": end + 300}

    def promql(query: str) -> Query:
        return "/prometheus/api/v1/query", {"query": query, "time": end + 300}

    p99 = "{} | quantile_over_time(duration, .99) by (resource.service.name)"
    # Rollups lack this attribute.
    by_status = "{} | rate() by (span.http.response.status_code)"
    return {
        "rate of one service": promql('sum(rate(traces_spanmetrics_calls_total{service="checkout"}[10m]))'),
        "p99 by service": ("/api/metrics/query_range", {"q": p99, "step": "60s", **period}),
        "rate by status code": ("/api/metrics/query_range", {"q": by_status, "step": "60s", **period}),
        "service map": promql("sum by (client, server) (rate(traces_service_graph_request_total[10m]))"),
        "traces over 2 s, newest 20": ("/api/search", {"q": "{ trace:duration > 2s }", **period}),
        "error groups": ("/api/errors", period),
        "diagnose": ("/api/diagnose", {"start": end - FAULT_SECONDS, "end": end}),
        "usage": ("/api/usage", period),
    }


def measure_cluster(arguments: argparse.Namespace, shards: int) -> dict[str, float]:
    """One column of the report."""
    column = {}
    with run_cluster(shards, arguments.rate) as cluster:
        cluster.wait_for_rest()
        start, rate = (int(time.time()) - 3 * TRAFFIC_SECONDS) // 60 * 60, arguments.rate * shards
        used = cluster.measure(lambda: ingest(cluster, start, rate))
        for role in "distributor", "ingester", "querier", "compactor":
            own = [seconds for node, seconds in zip(cluster.nodes, used, strict=True) if node.roles == [role]]
            column[f"{role}s: CPU s per million spans"] = sum(own) / (rate * TRAFFIC_SECONDS) * 1e6
            column[f"{role}s: the busiest against the mean"] = max(own) / statistics.mean(own)
        for label, max_age in ("fresh", {}), ("max_age", {"max_age": f"{MAX_AGE_SECONDS}s"}):
            costs: dict[str, list[float]] = {}
            for _ in range(REFRESHES):
                cluster.send_spans(12 * shards, start + TRAFFIC_SECONDS - 1)
                pause = cluster.measure(lambda: time.sleep(MAX_AGE_SECONDS + 1))
                costs.setdefault("between two refreshes", []).append(sum(pause))
                for title, query in dashboard(start).items():
                    costs.setdefault(title, []).append(cluster.query_cost(query, max_age))
            # The first refresh fills the caches.
            column |= {f"{title}, {label}: CPU ms": statistics.median(each[1:]) * 1_000
                       for title, each in costs.items()}
    return column


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shards", type=int, nargs="+", default=[1, 8], help="the sizes to compare")
    parser.add_argument("--rate", type=int, default=FULL_RATE,
                        help="spans per second and shard; flushes shrink with it")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures to this file")
    arguments = parser.parse_args()
    columns = [measure_cluster(arguments, shards) for shards in arguments.shards]
    print("| shards |", " | ".join(map(str, arguments.shards)), "|\n|---|" + "---|" * len(columns))
    for row in columns[0]:
        digits = 0 if row.endswith("ms") else 2
        print(f"| {row} |", " | ".join(f"{column[row]:,.{digits}f}" for column in columns), "|")
    if arguments.json:
        arguments.json.write_text(json.dumps(dict(zip(arguments.shards, columns, strict=True))))


if __name__ == "__main__":
    main()
