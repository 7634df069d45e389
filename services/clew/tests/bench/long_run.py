"""Runs three nodes and an S3 server under production traffic for hours, and shows whether a cost grows with time."""

import argparse
import contextlib
import os
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from cluster import Cluster
from cost_chart import draw_timelines
from harness import Clew
from minio import run_bucket
from span_cost import by_label
from watch_cost import cpu_seconds

# Those of a querier in the chart's preset `medium`.
MEMORY = ["read_memory_max=1GiB", "querier.cache_bytes=512MiB"]
FAULT_MINUTES = 8

P99 = "{} | quantile_over_time(duration, .99) by (resource.service.name)"

# The lines of each panel, by their names.
Panels = dict[str, dict[str, float]]


@dataclass
class Counters:
    at: float
    cpu_seconds: list[float]
    bucket_requests: dict[str, float]

    @staticmethod
    def read(nodes: list[Clew]) -> Counters:
        requests = by_label(nodes, "clew_storage_requests_total")
        return Counters(time.monotonic(), list(map(cpu_seconds, nodes)), requests)


def memory_megabytes(node: Clew) -> float:
    return int(Path(f"/proc/{node.process.pid}/status").read_text().partition("RssAnon:")[2].split()[0]) * 1024 / 1e6


def time_queries(node: Clew, start: int, problems: list[str]) -> dict[str, float]:
    """Runs the queries of somebody who looks into the whole run so far, or into its last hour."""
    whole, hour = {"start": start, "end": int(time.time())}, {"since": "1h", "max_age": "30s"}
    queries = {
        "absent value": ("/api/search", {"q": f'{{ span.request.id = "absent-{whole["end"]}" }}', **whole}),
        "slow traces": ("/api/search", {"q": "{ trace:duration > 2s }", **whole}),
        "p99": ("/api/metrics/query_range", {"q": P99, "step": "60s", **whole}),
        "map": ("/api/service-graph", {"overview": "true", **hour}),
        "errors": ("/api/errors", hour),
        "diagnose": ("/api/diagnose", hour),
    }
    seconds = {}
    for name, (path, parameters) in queries.items():
        began = time.monotonic()
        response = node.get(path, timeout=120, **parameters)
        seconds[name] = time.monotonic() - began
        if response.status != 200 or response.headers.get("X-Clew-Partial"):
            problems.append(f"{name}: {response.status} {response.headers.get('X-Clew-Partial') or response.text}")
    return seconds


def costs_between(nodes: list[Clew], before: Counters, after: Counters) -> Panels:
    seconds, names = after.at - before.at, [node.name for node in nodes]
    used = zip(names, before.cpu_seconds, after.cpu_seconds, strict=True)
    return {
        "Memory, MB": dict(zip(names, map(memory_megabytes, nodes), strict=True)),
        "Cores": {name: (later - earlier) / seconds for name, earlier, later in used},
        "Requests to the bucket per second": {
            operation: (count - before.bucket_requests.get(operation, 0)) / seconds
            for operation, count in after.bucket_requests.items()},
    }


def observe(nodes: list[Clew], options: argparse.Namespace, problems: list[str]) -> None:
    start, counters = int(time.time()), Counters.read(nodes)
    samples: dict[float, Panels] = {}
    for minute in range(options.every, options.minutes + 1, options.every):
        time.sleep(max(0, start + 60 * minute - time.time()))
        times = time_queries(nodes[2], start, problems)
        before, counters = counters, Counters.read(nodes)
        samples[minute] = costs_between(nodes, before, counters) | {"Seconds of a query": times}
        print(f"minute {minute}")
        for title, values in samples[minute].items():
            print(f"  {title}: " + ", ".join(f"{name} {value:.4g}" for name, value in values.items()), flush=True)
        options.chart.write_text(draw_timelines(samples))


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=90)
    parser.add_argument("--rate", type=int, default=5_000, help="spans per second")
    parser.add_argument("--every", type=int, default=5, help="minutes between two samples")
    parser.add_argument("--chart", type=Path, default=Path("long-run.svg"), metavar="FILE")
    parser.add_argument("--minio", required=True, type=str.split, metavar="COMMAND")
    return parser.parse_args()


def main() -> None:
    options, problems = parse_options(), []
    with run_bucket(options.minio) as bucket, contextlib.ExitStack() as stack:
        def add_node(*settings: str, **_: object) -> Clew:
            return stack.enter_context(contextlib.closing(Clew(settings)))

        cluster = Cluster(add_node, settings=["metastore.shards=3", *MEMORY], store=bucket)
        cluster.wait_healthy()
        fault = f"slow-service,service=checkout,delay=300ms,from={options.minutes * 3 // 4}m,for={FAULT_MINUTES}m"
        sender = stack.enter_context(subprocess.Popen([
            os.environ["CLEW_LOADTEST"], "run", "--profile=production", f"--rate={options.rate}", "--quiet",
            f"--duration={options.minutes}m", "--timeout=2m", f"--fault={fault}",
            f"--otlp-url=http://{cluster.nodes[0].otlp_grpc}", f"--query-url={cluster.nodes[1].url}"]))
        stack.callback(sender.kill)
        observe(cluster.nodes, options, problems)
        if sender.wait() != 0:
            problems.append("the load test has failed")
    if problems:
        raise SystemExit("\n".join(problems))


if __name__ == "__main__":
    main()
