"""Compares the CPU time of watching for incidents with that of ingest (docs/design/incidents.md).

After a backfilled baseline, production traffic arrives in real time, and a service is slow in the second half.
The sender is paused around each evaluation, and flushes are subtracted. Merges run in a process of their own.
A checkpoint that is written meanwhile counts as watching, so the result is an upper bound.
"""

import argparse
import os
import signal
import statistics
import subprocess
import time
from pathlib import Path

from cluster import wait_until
from harness import Clew

EVALUATIONS = "clew_querier_watch_evaluations_total"
INGEST_PHASES = "clew_cpu_seconds_total"
SPANS = "clew_ingester_spans_total"
# By the first, the spans of the last minute have been sent. The watcher begins after the second.
PAUSE_SECOND, WATCH_SECOND = 7, 14.5
SHARE_MAX = 0.05


def cpu_seconds(server: Clew) -> float:
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure_evaluation(server: Clew, sender: subprocess.Popen[bytes]) -> float:
    time.sleep((PAUSE_SECOND - time.time()) % 60)
    sender.send_signal(signal.SIGSTOP)
    time.sleep(WATCH_SECOND - PAUSE_SECOND)
    evaluations, before = server.metric(EVALUATIONS), cpu_seconds(server) - server.metric(INGEST_PHASES)
    wait_until(lambda: server.metric(EVALUATIONS) > evaluations, "an evaluation")
    used = cpu_seconds(server) - server.metric(INGEST_PHASES) - before
    sender.send_signal(signal.SIGCONT)
    return used


def measure(server: Clew, compactor: Clew, options: argparse.Namespace) -> float:
    """Returns the watcher's share in a typical minute: of the healthy ones or of the others, whichever is higher."""
    start, baseline = int(time.time()) + 60 * options.backfill, 60 * options.baseline
    sender = subprocess.Popen([
        os.environ["CLEW_LOADTEST"], "run", "--profile=production", "--reads=0", "--quiet", "--timeout=2m",
        "--in-flight=32", f"--services={options.services}", f"--rate={options.rate}", f"--base={start - baseline}",
        f"--duration={options.baseline + 2 * options.minutes}m",
        f"--fault=slow-service,service=checkout,delay=300ms,"
        f"from={baseline + 30 * options.minutes}s,for={options.minutes}m",
        f"--otlp-url=http://{server.otlp_grpc}", f"--query-url={server.url}"])
    try:
        time.sleep(start - time.time())
        spans, before, costs = server.metric(SPANS), cpu_seconds(server) + cpu_seconds(compactor), []
        assert spans > 0.9 * baseline * options.rate, "the sender has not caught up: raise --backfill"
        for _ in range(options.minutes):
            costs.append(measure_evaluation(server, sender))
            print(f"{costs[-1]:5.2f} CPU-s, {server.metric('clew_querier_watch_memory_bytes') / 1e6:.0f} MB of sums, "
                  f"{server.metric('clew_querier_watch_diagnoses_total'):.0f} diagnoses so far, "
                  f"{server.metric('clew_querier_incidents_open'):.0f} open before", flush=True)
        used = cpu_seconds(server) + cpu_seconds(compactor) - before
        ingest = (used - sum(costs)) / (server.metric(SPANS) - spans) * 60 * options.rate
    finally:
        sender.kill()
        sender.wait()
    for incident in server.get("/api/incidents").json()["incidents"]:
        print(incident["state"], incident["onset"], incident["verdict"])
    half = len(costs) // 2
    healthy, faulty = statistics.median(costs[:half]) / ingest, statistics.median(costs[half:]) / ingest
    print(f"ingest: {ingest:.1f} CPU-s a minute. Watching: {healthy:.1%} while healthy, {faulty:.1%} with the fault, "
          f"{statistics.mean(costs) / ingest:.1%} on average with all diagnoses")
    return max(healthy, faulty)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=int, default=10_000, help="spans per second")
    parser.add_argument("--services", type=int, default=1_000)
    parser.add_argument("--baseline", type=int, default=24, help="minutes of traffic before the measurement")
    parser.add_argument("--backfill", type=int, default=15, help="minutes in which they are sent")
    parser.add_argument("--minutes", type=int, default=10, help="minutes to measure")
    options, server = parser.parse_args(), Clew(roles=("distributor", "ingester", "metastore", "querier"))
    compactor = Clew([f"bucket.url={server.data}/bucket", f'metastore.members=["{server.rpc_addr}"]'],
                     roles=("compactor",))
    try:
        share = measure(server.start(), compactor.start(), options)
    finally:
        compactor.close()
        server.close()
    if share > SHARE_MAX:
        raise SystemExit(f"watching takes more than {SHARE_MAX:.0%}")


if __name__ == "__main__":
    main()
