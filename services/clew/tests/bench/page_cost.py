"""Compares the CPU time of opening each page with that of ingesting an hour (docs/reference/performance.md)."""

import argparse
import time

from harness import Clew
from page_visits import PAGES, send_hours, visit, wait_for_sums
from watch_cost import cpu_seconds

# Those of a querier in the chart's preset `small`.
MEMORY = ["read_memory_max=512MiB", "querier.cache_bytes=128MiB"]

# Pages share their results for half a minute.
PAUSE_SECONDS = 31


def measure(server: Clew, hours: int, rate: int) -> None:
    fault = f"--fault=slow-service,service=checkout,delay=300ms,from={3_600 * hours - 900}s,for=15m"
    end = send_hours(server, hours, rate, fault)
    wait_for_sums(server, 4 * 3_600)
    ingest = cpu_seconds(server) / hours
    print(f"ingesting and summing an hour takes {ingest:.0f} CPU-s")
    for length in [1, 24] if hours >= 24 else [1]:
        for page in PAGES:
            time.sleep(PAUSE_SECONDS)
            before = cpu_seconds(server)
            requests = visit(server, [page], end - 3_600 * length, end)[page]
            used = cpu_seconds(server) - before
            incomplete = sum(request.status != 200 or bool(request.partial) for request in requests)
            print(f"{length:2} h  {page or 'home':18} {used:5.1f} CPU-s  {used / ingest:6.2%}  {incomplete} incomplete")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hours", type=int, default=2, help="with 24 or more, pages are also opened for a day")
    parser.add_argument("--rate", type=int, default=5_000, help="spans per second")
    options = parser.parse_args()
    server = Clew([*MEMORY, "querier.incidents.enabled=false"])
    try:
        server.start()
        measure(server, options.hours, options.rate)
    finally:
        server.close()


if __name__ == "__main__":
    main()
