"""Measures what a span costs in three zones, with batches in the log and through the bucket.

Each role runs in processes of its own, and the bucket is a MinIO with added latency. Traffic is sent in real time.
"""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import yaml

from cluster import wait_until
from harness import Clew
from minio import run_bucket
from otelcol import Collector
from repository import ROOT
from span_cost import by_label, is_idle, total
from watch_cost import cpu_seconds

ROLES = ("distributor", "ingester", "querier", "compactor")
SHARDS = 6

# The roles of each process, and its zone.
NODES = [("metastore", 0), ("distributor", 0), ("querier", 1), ("compactor", 2), *(("ingester", at) for at in range(3))]

# `auto` decides on the traffic of five seconds. Bytes and requests are counted from here on.
WARM_UP_SECONDS = 15


@contextlib.contextmanager
def run_cluster(settings: list[str]) -> Iterator[list[Clew]]:
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(contextlib.closing(Clew(roles=[role]))) for role, _ in NODES]
        for node, (role, zone) in zip(nodes, NODES, strict=True):
            node.settings = [f"node.name={role}-{zone}", f"node.zone=zone-{zone}", f"metastore.shards={SHARDS}",
                             f"metastore.members=[{nodes[0].rpc_addr}]", "querier.incidents.enabled=false",
                             # At this rate, only these settings give flushes the size of a large cluster's.
                             "ingester.flush.age_target=10m", "ingester.head_bytes_max=3GiB", *settings]
            node.start(wait=False)
        for node in nodes:
            node.wait_ready(180)
        yield nodes


@contextlib.contextmanager
def run_collector(kind: str | None, distributor: Clew) -> Iterator[str]:
    """Yields the address that takes the spans."""
    if not kind:
        yield distributor.otlp_grpc
        return
    config = yaml.safe_load((ROOT / "deploy/collector/agent.yaml").read_text())
    if kind == "default":
        config["exporters"]["otlp"] = {"endpoint": distributor.otlp_grpc, "tls": {"insecure": True}}
    with Collector(distributor.dir, config, CLEW_OTLP_ENDPOINT=distributor.otlp_grpc) as collector:
        yield collector.otlp_grpc


def count_traffic(nodes: list[Clew]) -> dict[str, float]:
    """The counters that are compared with the number of spans."""
    return {
        "spans": total(nodes, "clew_distributor_spans_received_total"),
        "between zones": by_label(nodes, "clew_rpc_bytes_total")["other"],
        "batches": total(nodes, "clew_distributor_batches_total"),
        "log bytes": total(nodes, "clew_ingester_log_bytes_total"),
        "payload bytes": total(nodes, "clew_distributor_payload_bytes_total"),
        "payloads": total(nodes, "clew_distributor_payloads_total"),
        "gets": by_label(nodes, "clew_storage_requests_total").get("get", 0),
    }


def mean_milliseconds(nodes: list[Clew], operation: str) -> float:
    seconds, count = (by_label(nodes, f"clew_storage_request_duration_seconds_{part}") for part in ("sum", "count"))
    return seconds[operation] / count[operation] * 1_000 if operation in count else 0


def measure(options: argparse.Namespace, way: str) -> dict[str, float]:
    with (run_bucket(options.minio, options.latency / 1_000) as bucket,
          run_cluster([*bucket, f"distributor.payloads={way}"]) as nodes):
        of_role = {role: [node for node in nodes if node.roles == [role]] for role in ROLES}
        (distributor,), (querier,) = of_role["distributor"], of_role["querier"]
        ledger, report = distributor.dir / "ledger.json", distributor.dir / "report.json"
        idle_cpu = list(map(cpu_seconds, nodes))
        with run_collector(options.collector, distributor) as endpoint, subprocess.Popen([
                os.environ["CLEW_LOADTEST"], "run", "--profile=production", f"--rate={options.rate}", "--quiet",
                f"--duration={options.seconds}s", "--reads=0", "--in-flight=32", "--settle=3s", f"--ledger={ledger}",
                f"--json={report}", f"--otlp-url=http://{endpoint}", f"--query-url={querier.url}"],
                stdout=subprocess.DEVNULL) as sender:
            time.sleep(WARM_UP_SECONDS)
            before = count_traffic(nodes)
            wait_until(ledger.exists, "the end of the traffic", options.seconds + 600)
            # Its final check must not count as a cost of spans.
            sender.send_signal(signal.SIGSTOP)
            try:
                sent = total(nodes, "clew_distributor_spans_received_total")
                wait_until(lambda: is_idle([distributor]), "the end of the collector's queue", 600)
                counts = {name: count - before[name] for name, count in count_traffic(nodes).items()}
                querier.flush()
                wait_until(lambda: is_idle(nodes), "the end of indexes and sums", 600)
                cpu = {node: cpu_seconds(node) - idle for node, idle in zip(nodes, idle_cpu, strict=True)}
                spans = total(nodes, "clew_ingester_flushed_spans_total")
                queued = total(nodes, "clew_distributor_spans_received_total") - sent
                block_bytes = total(nodes, "clew_ingester_flushed_bytes_total")
                round_trip = mean_milliseconds([distributor], "put") + mean_milliseconds(of_role["ingester"], "get")
            finally:
                sender.send_signal(signal.SIGCONT)
            assert sender.wait() == 0, "the load test has failed"
        ack = json.loads(report.read_text())["sending"]["ack"]
    payloads = counts["payloads"]
    return {
        "bytes per span between zones": counts["between zones"] / counts["spans"],
        "bytes per batch between zones": counts["between zones"] / counts["batches"],
        "bytes per span in batches": (counts["payload bytes"] or counts["log bytes"]) / counts["spans"],
        "bytes per span in blocks": block_bytes / spans,
        "GETs per payload": counts["gets"] / payloads if payloads else 0,
        "acknowledgement: median, ms": ack["p50_ms"],
        "acknowledgement: 99th percentile, ms": ack["p99_ms"],
        "an upload and a download, ms": round_trip if payloads else 0,
        **({"seconds that the collector is behind": queued / options.rate} if options.collector else {}),
        "CPU seconds per million spans": sum(cpu.values()) / spans * 1e6,
        **{f"{role}s: CPU s per million spans": sum(cpu[node] for node in own) / spans * 1e6
           for role, own in of_role.items()},
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=int, default=25_000, help="spans per second")
    parser.add_argument("--seconds", type=int, default=115, help="of traffic, for each way")
    parser.add_argument("--latency", type=int, default=30, help="milliseconds that the bucket's responses are delayed")
    parser.add_argument("--ways", nargs="+", default=["log", "auto"], help="values of distributor.payloads")
    parser.add_argument("--collector", choices=["default", "agent"],
                        help="send through a collector (`make collector`) with its default queue, or with agent.yaml")
    parser.add_argument("--minio", default="minio", type=str.split, help="the command that runs MinIO")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures to this file")
    options = parser.parse_args()
    columns = {way: measure(options, way) for way in options.ways}
    print(f"{'':<42}" + "".join(f"{way:>10}" for way in columns))
    for row in columns[options.ways[0]]:
        print(f"{row:<42}" + "".join(f"{column[row]:>10.1f}" for column in columns.values()))
    if options.json:
        options.json.write_text(json.dumps(columns))


if __name__ == "__main__":
    main()
