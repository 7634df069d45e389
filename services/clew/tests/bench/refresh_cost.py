"""Measures the first view and the refreshes of Home and of the map, for the last hour and during ingest.

Two hours of production traffic are sent at once, and the traffic then goes on in real time. The sender is paused
during each view, so that its CPU time has no ingest. A flush or a merge may still fall into a view.
"""

import argparse
import contextlib
import math
import os
import signal
import statistics
import subprocess
import time

from cluster import wait_until
from harness import Clew, clean_env
from page_visits import visit
from watch_cost import SPANS, cpu_seconds

HISTORY_SECONDS = 7_200
# Pages share results for 30 seconds.
REFRESH_SECONDS = 31
CATCH_UP_TIMEOUT = 3_600
MERGE_SECONDS_MAX = 60


def view(server: Clew, sender: subprocess.Popen[bytes], page: str) -> tuple[float, float]:
    """The seconds until the last response, and the CPU seconds."""
    time.sleep(REFRESH_SECONDS)
    sender.send_signal(signal.SIGSTOP)
    now, before = int(time.time()), cpu_seconds(server)
    requests = visit(server, [page], now - 3_600, now)[page]
    used = cpu_seconds(server) - before
    sender.send_signal(signal.SIGCONT)
    incomplete = [request for request in requests if request.status != 200 or request.partial]
    assert not incomplete, incomplete
    return max(request.seconds for request in requests), used


def wait_for_backlog(server: Clew) -> None:
    """During ingest, the last hour is never merged, so this waits until the number of periods stops falling."""
    waiting = math.inf
    while (now_waiting := server.metric("clew_querier_unmerged_rollup_periods")) < waiting:
        waiting = now_waiting
        time.sleep(MERGE_SECONDS_MAX)


def measure(server: Clew, options: argparse.Namespace) -> None:
    start = int(time.time()) - HISTORY_SECONDS
    command = [os.environ["CLEW_LOADTEST"], "run", "--profile=production", "--reads=0", "--quiet", "--timeout=2m",
               "--retry-for=10m", f"--rate={options.rate}", f"--base={start}", "--duration=4h",
               f"--otlp-url=http://{server.otlp_grpc}", f"--query-url={server.url}"]
    with subprocess.Popen(command, env=clean_env()) as sender:
        try:
            wait_until(lambda: server.metric(SPANS) >= (time.time() - start) * options.rate * 0.99,
                       "the sender has caught up", CATCH_UP_TIMEOUT)
            wait_for_backlog(server)
            for page in ("", "map"):
                wait, used = view(server, sender, page)
                print(f"{page or 'home':5} first view {wait:5.2f} s  {used:5.2f} CPU-s", flush=True)
                refreshes = [view(server, sender, page) for _ in range(options.refreshes)]
                wait, used = map(statistics.median, zip(*refreshes, strict=True))
                print(f"{page or 'home':5} refresh    {wait:5.2f} s  {used:5.2f} CPU-s", flush=True)
        finally:
            sender.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=int, default=5_000, help="spans per second")
    parser.add_argument("--refreshes", type=int, default=5, help="of each page; the figures are their medians")
    options = parser.parse_args()
    settings = ["read_memory_max=512MiB", "querier.cache_bytes=256MiB", "compactor.cpu_share=1"]
    with contextlib.closing(Clew(settings)) as server:
        measure(server.start(), options)


if __name__ == "__main__":
    main()
