"""Measures the CPU time, memory and bytes that production traffic costs."""

import argparse
import contextlib
import dataclasses
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import real_shop  # noqa: F401 (it puts `replay` on the path)
from bucket_contents import bytes_by_kind, list_objects, puts_by_kind
from cluster import Cluster, wait_rounds, wait_until
from cost_chart import draw_chart
from harness import BINARY, Clew
from watch_cost import cpu_seconds

SHOP_RECORDINGS = ("healthy", "healthy-later", "noisy", "n-plus-one", "failing-payments", "backlog")
REST_TIMEOUT = 3_600
# A node that uses less than this share of a core for some seconds has no background work left.
IDLE_CORES, IDLE_SECONDS = 0.1, 2
# The gauges of unfinished sums, and the counters of the rounds that update them.
BACKLOGS = {
    "clew_querier_unsummed_blocks": "clew_querier_rollup_checkpoint_rounds_total",
    "clew_querier_unmerged_rollup_periods": "clew_querier_rollup_merge_rounds_total",
}


@dataclasses.dataclass
class RunCost:
    spans: float
    # Until all spans are in blocks.
    seconds: float
    cpu_by_phase: dict[str, float]
    flushed_by_section: dict[str, float]
    block_bytes: float
    merged_spans: float
    bucket_bytes: dict[str, float]
    replicated_bytes: float
    peak_bytes: int
    puts: dict[str, float]
    # Of the reads during ingest: the median and the highest, in milliseconds.
    latencies: dict[str, dict[str, float]] = dataclasses.field(default_factory=dict)

    def figures(self, spans: float) -> dict[str, float]:
        stored = self.bucket_bytes
        merged_rollup_bytes = stored["merged rollups of hours"] + stored["merged rollups of days"]
        return {
            "CPU seconds per million spans": sum(self.cpu_by_phase.values()) / spans * 1e6,
            "share of spans that were merged": self.merged_spans / spans,
            "bytes per span in blocks": self.block_bytes / spans,
            "bytes per span in skip indexes": (stored["value indexes"] + stored["trace indexes"]) / spans,
            "bytes per span in merged rollups": merged_rollup_bytes / spans,
            "bytes per span in checkpoints": stored["checkpoints and head sums"] / spans,
            "bytes per span between replicas": self.replicated_bytes / spans,
            "peak memory of a node, MB": self.peak_bytes / 1e6,
            "spans per second": spans / self.seconds,
        }

    def breakdowns(self) -> dict[str, dict[str, float]]:
        return {
            "CPU seconds per million spans": {name: cpu / self.spans * 1e6 for name, cpu in self.cpu_by_phase.items()},
            "Bytes per span in a flush": {name: size / self.spans for name, size in self.flushed_by_section.items()},
        }


@contextlib.contextmanager
def start_nodes(binary: str, options: argparse.Namespace) -> Iterator[list[Clew]]:
    nodes: list[Clew] = []
    settings = ["compactor.cpu_share=1", *options.set]
    if binary == BINARY and not options.live:
        settings.append("querier.incidents.enabled=false")

    def add_node(*own: str, **_: object) -> Clew:
        nodes.append(Clew(own, launcher=["taskset", "-c", options.cores] if options.cores else []))
        nodes[-1].binary = binary
        return nodes[-1]

    try:
        if options.nodes == 1:
            add_node(*settings).start()
        else:
            Cluster(add_node, settings=["metastore.shards=3", *settings]).wait_healthy()
        yield nodes
    finally:
        for node in nodes:
            node.close()


def total(nodes: list[Clew], metric: str) -> float:
    return sum(node.metric(metric) for node in nodes)


def by_label(nodes: list[Clew], metric: str) -> dict[str, float]:
    """The sums of a metric by its first label."""
    sums: dict[str, float] = {}
    for node in nodes:
        pattern = rf'^{metric}\{{\w+="(.*?)".*\}} (.*)$'
        for label, value in re.findall(pattern, node.get("/metrics").text, re.MULTILINE):
            sums[label] = sums.get(label, 0) + float(value)
    return sums


def bucket_of(nodes: list[Clew]) -> Path:
    """The nodes of a `Cluster` share a folder beside the data of the first."""
    return (nodes[0].data if len(nodes) == 1 else nodes[0].dir) / "bucket"


def live_block_bytes(nodes: list[Clew]) -> float:
    """The bucket also has the inputs of merges, until their grace period is over."""
    merged = total(nodes, "clew_compactor_output_bytes_total") - total(nodes, "clew_compactor_input_bytes_total")
    return total(nodes, "clew_ingester_flushed_section_bytes_total") + merged


def is_idle(nodes: list[Clew]) -> bool:
    before = list(map(cpu_seconds, nodes))
    time.sleep(IDLE_SECONDS)
    return all(cpu_seconds(node) - used < IDLE_CORES * IDLE_SECONDS for node, used in zip(nodes, before, strict=True))


def is_at_rest(nodes: list[Clew]) -> bool:
    """Whether a further round of each background task finds nothing to do."""
    jobs = total(nodes, "clew_compactor_jobs_total")
    rounds = {counter: total(nodes, counter) for counter in BACKLOGS.values()}
    wait_rounds(nodes, "lease", 2)
    wait_until(lambda: all(total(nodes, counter) > before for counter, before in rounds.items() if before), "rounds")
    is_busy = any(total(nodes, gauge) for gauge in ("clew_compactor_jobs_running", *BACKLOGS))
    # No gauge shows that an index is being written.
    return not is_busy and total(nodes, "clew_compactor_jobs_total") == jobs and is_idle(nodes)


def wait_for_rest(nodes: list[Clew]) -> None:
    wait_until(lambda: is_at_rest(nodes), "the end of merges, indexes and sums", REST_TIMEOUT)


def count_puts(nodes: list[Clew]) -> float:
    return by_label(nodes, "clew_storage_requests_total").get("put", 0)


def cost_at_rest(nodes: list[Clew], started: float, puts: dict[str, float]) -> RunCost:
    for node in nodes:
        node.flush()
    seconds = time.monotonic() - started
    wait_for_rest(nodes)
    phases = by_label(nodes, "clew_cpu_seconds_total")
    phases["sums, merges, rest"] = sum(map(cpu_seconds, nodes)) - sum(phases.values())
    return RunCost(
        spans=total(nodes, "clew_ingester_flushed_spans_total"), seconds=seconds, cpu_by_phase=phases,
        flushed_by_section=by_label(nodes, "clew_ingester_flushed_section_bytes_total"),
        block_bytes=live_block_bytes(nodes), merged_spans=total(nodes, "clew_compactor_spans_total"),
        bucket_bytes=bytes_by_kind(bucket_of(nodes)), replicated_bytes=total(nodes, "clew_raft_sent_bytes_total"),
        peak_bytes=max(map(Clew.peak_bytes, nodes)), puts=puts)


def read_latencies(report: dict[str, Any]) -> dict[str, dict[str, float]]:
    """From the report of the load test."""
    summaries = {"ack": report["sending"]["ack"], **report["reads"], **report["dashboard"]["latencies"]}
    return {name: {"median": each["p50_ms"], "highest": each["max_ms"]} for name, each in summaries.items()}


def measure_production(binary: str, options: argparse.Namespace) -> RunCost:
    with start_nodes(binary, options) as nodes:
        ledger, report = nodes[0].dir / "ledger.json", nodes[0].dir / "report.json"
        initial_keys, initial_puts, started = set(list_objects(bucket_of(nodes))), count_puts(nodes), time.monotonic()
        pace = [f"--duration={options.seconds}s"] if options.live else [f"--spread={options.seconds}s", "--reads=0"]
        sender = subprocess.Popen([
            os.environ["CLEW_LOADTEST"], "run", "--profile=production", f"--rate={options.rate}", *pace, "--quiet",
            "--timeout=2m", "--retry-for=10m", "--settle=3s", f"--ledger={ledger}", f"--json={report}",
            f"--otlp-url=http://{nodes[0].otlp_grpc}", f"--query-url={nodes[0].url}"])
        try:
            keys: set[str] = set()
            while not ledger.exists():
                assert sender.poll() is None, "the load test failed"
                time.sleep(0.5)
                keys.update(list_objects(bucket_of(nodes)))
            # Its final check must not count as a cost of spans.
            sender.send_signal(signal.SIGSTOP)
            cost = cost_at_rest(nodes, started, puts_by_kind(keys - initial_keys, count_puts(nodes) - initial_puts))
            # Earlier releases lack routes that the check needs.
            if binary == BINARY:
                sender.send_signal(signal.SIGCONT)
                assert sender.wait() == 0, "the load test failed"
                if options.live:
                    cost.latencies = read_latencies(json.loads(report.read_text()))
            return cost
        finally:
            sender.kill()
            sender.wait()


def shop_bytes_per_span(binary: str, options: argparse.Namespace) -> float:
    from replay import replay_once  # `real_shop` has put it on the path.

    with start_nodes(binary, options) as nodes:
        for name in SHOP_RECORDINGS:
            replay_once(nodes[0].otlp_url, None, name, int(time.time()), logs=False)
        for node in nodes:
            node.flush()
        return total(nodes, "clew_ingester_flushed_bytes_total") / total(nodes, "clew_ingester_flushed_spans_total")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=300, help="of traffic")
    parser.add_argument("--rate", type=int, default=10_000, help="spans per second")
    parser.add_argument("--live", action="store_true", help="send in real time, with a dashboard and searches")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1)
    parser.add_argument("--cores", help="the cores of the servers, as for taskset")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of the servers")
    parser.add_argument("--baseline", metavar="PROGRAM", help="an earlier release, which runs at the same time")
    parser.add_argument("--chart", type=Path, metavar="FILE", help="draw the costs as SVG")
    parser.add_argument("--no-shop", action="store_true", help="leave out the recordings of the real shop")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures of this build to this file")
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    binaries = [BINARY, options.baseline] if options.baseline else [BINARY]
    with ThreadPoolExecutor() as pool:
        costs = list(pool.map(lambda binary: measure_production(binary, options), binaries))
    # A baseline may store retries twice.
    own, columns = costs[0], [cost.figures(costs[0].spans) for cost in costs]
    if not options.no_shop:
        for binary, column in zip(binaries, columns, strict=True):
            column["bytes per span of the real shop"] = shop_bytes_per_span(binary, options)
    print(f"\n{own.spans:,.0f} spans" + (": this build, the baseline, and their ratio" if options.baseline else ""))
    for name, value in columns[0].items():
        base = columns[-1][name]
        print(f"{name:<36}{value:>10.1f}" + (f"{base:>10.1f}{value / base:>8.2f}" if options.baseline and base else ""))
    panels = own.breakdowns()
    for title, parts in panels.items():
        print(f"{title}: " + ", ".join(f"{name} {value:.1f}" for name, value in parts.items() if value >= 0.05))
    if options.chart:
        options.chart.write_text(draw_chart(panels))
    if options.json:
        live = {"latencies": own.latencies, "PUTs": own.puts, "seconds": options.seconds} if options.live else {}
        options.json.write_text(json.dumps({"spans": own.spans, **columns[0], "breakdowns": panels, **live}))


if __name__ == "__main__":
    main()
