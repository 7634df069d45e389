"""Measures the CPU time, memory and bytes that production traffic costs (loadtest/README.md#the-cost-of-a-span)."""

import argparse
import contextlib
import dataclasses
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import real_shop
from cluster import Cluster, wait_rounds, wait_until
from cost_chart import draw_chart
from harness import BINARY, Clew
from watch_cost import cpu_seconds

SHOP_RECORDINGS = ("healthy", "healthy-later", "noisy", "n-plus-one", "failing-payments", "backlog")
REST_TIMEOUT = 3_600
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
    merged_rollup_bytes: int
    checkpoint_bytes: int
    replicated_bytes: float
    peak_bytes: int

    def figures(self, spans: float) -> dict[str, float]:
        return {
            "CPU seconds per million spans": sum(self.cpu_by_phase.values()) / spans * 1e6,
            "bytes per span in blocks": self.block_bytes / spans,
            "bytes per span in merged rollups": self.merged_rollup_bytes / spans,
            "bytes per span in checkpoints": self.checkpoint_bytes / spans,
            "bytes per span between replicas": self.replicated_bytes / spans,
            "peak memory of a node, MB": self.peak_bytes / 1e6,
            "spans per second": spans / self.seconds,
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


def peak_bytes(node: Clew) -> int:
    return int(Path(f"/proc/{node.process.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) * 1024


def directory_bytes(node: Clew, directory: str) -> int:
    return sum(path.stat().st_size for path in node.dir.glob(f"**/{directory}/**/*") if path.is_file())


def is_at_rest(nodes: list[Clew]) -> bool:
    """Whether a further round of each background task finds nothing to do."""
    jobs = total(nodes, "clew_compactor_jobs_total")
    rounds = {counter: total(nodes, counter) for counter in BACKLOGS.values()}
    wait_rounds(nodes, "lease", 2)
    wait_until(lambda: all(total(nodes, counter) > before for counter, before in rounds.items() if before), "rounds")
    is_busy = any(total(nodes, gauge) for gauge in ("clew_compactor_jobs_running", *BACKLOGS))
    return not is_busy and total(nodes, "clew_compactor_jobs_total") == jobs


def cost_at_rest(nodes: list[Clew], started: float) -> RunCost:
    for node in nodes:
        node.flush()
    seconds = time.monotonic() - started
    wait_until(lambda: is_at_rest(nodes), "the end of merges and sums", REST_TIMEOUT)
    phases = by_label(nodes, "clew_cpu_seconds_total")
    phases["sums, merges, rest"] = sum(map(cpu_seconds, nodes)) - sum(phases.values())
    sections = by_label(nodes, "clew_ingester_flushed_section_bytes_total")
    merged = total(nodes, "clew_compactor_output_bytes_total") - total(nodes, "clew_compactor_input_bytes_total")
    checkpoints = directory_bytes(nodes[0], "merged-rollups/checkpoints")
    return RunCost(
        spans=total(nodes, "clew_ingester_flushed_spans_total"), seconds=seconds, cpu_by_phase=phases,
        flushed_by_section=sections, block_bytes=sum(sections.values()) + merged,
        merged_rollup_bytes=directory_bytes(nodes[0], "merged-rollups") - checkpoints, checkpoint_bytes=checkpoints,
        replicated_bytes=total(nodes, "clew_raft_sent_bytes_total"), peak_bytes=max(map(peak_bytes, nodes)))


def measure_production(binary: str, options: argparse.Namespace) -> RunCost:
    with start_nodes(binary, options) as nodes:
        ledger, started = nodes[0].dir / "ledger.json", time.monotonic()
        pace = [f"--duration={options.seconds}s"] if options.live else [f"--spread={options.seconds}s", "--reads=0"]
        sender = subprocess.Popen([
            os.environ["CLEW_LOADTEST"], "run", "--profile=production", f"--rate={options.rate}", *pace, "--quiet",
            "--timeout=2m", "--retry-for=10m", "--settle=3s", f"--ledger={ledger}",
            f"--otlp-url=http://{nodes[0].otlp_grpc}", f"--query-url={nodes[0].url}"])
        try:
            while not ledger.exists():
                assert sender.poll() is None, "the load test failed"
                time.sleep(0.1)
            # Its final check must not count as a cost of spans.
            sender.send_signal(signal.SIGSTOP)
            cost = cost_at_rest(nodes, started)
            # Earlier releases lack routes that the check needs.
            if binary == BINARY:
                sender.send_signal(signal.SIGCONT)
                assert sender.wait() == 0, "the load test failed"
            return cost
        finally:
            sender.kill()
            sender.wait()


def shop_bytes_per_span(binary: str, options: argparse.Namespace) -> float:
    from replay import replay_once  # `real_shop` has put it on the path.

    with start_nodes(binary, options) as nodes:
        for name in SHOP_RECORDINGS:
            replay_once(real_shop.otlp_url(nodes[0]), None, name, int(time.time()), logs=False)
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
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    binaries = [BINARY, options.baseline] if options.baseline else [BINARY]
    with ThreadPoolExecutor() as pool:
        costs = list(pool.map(lambda binary: measure_production(binary, options), binaries))
    # A baseline may store retries twice.
    own, columns = costs[0], [cost.figures(costs[0].spans) for cost in costs]
    for binary, column in zip(binaries, columns, strict=True):
        column["bytes per span of the real shop"] = shop_bytes_per_span(binary, options)
    print(f"\n{own.spans:,.0f} spans" + (": this build, the baseline, and their ratio" if options.baseline else ""))
    for name, value in columns[0].items():
        base = columns[-1][name]
        print(f"{name:<36}{value:>10.1f}" + (f"{base:>10.1f}{value / base:>8.2f}" if options.baseline and base else ""))
    panels = {
        "CPU seconds per million spans": {name: cpu / own.spans * 1e6 for name, cpu in own.cpu_by_phase.items()},
        "Bytes per span in a flush": {name: size / own.spans for name, size in own.flushed_by_section.items()},
    }
    for title, parts in panels.items():
        print(f"{title}: " + ", ".join(f"{name} {value:.1f}" for name, value in parts.items() if value >= 0.05))
    if options.chart:
        options.chart.write_text(draw_chart(panels))


if __name__ == "__main__":
    main()
