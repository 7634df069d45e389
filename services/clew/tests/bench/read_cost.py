"""Stores hours of production traffic, and measures ordinary questions about a short range and a long one.

Each is asked once per range, so it finds the caches as other questions have left them.
"""

import argparse
import contextlib
import re

from harness import Clew, free_ports
from jaeger_server import PORTS
from page_visits import send_hours
from read_questions import Question, Questions
from span_cost import by_label, wait_for_rest
from watch_cost import cpu_seconds

SETTINGS = ["read_memory_max=512MiB", "querier.cache_bytes=256MiB", "compactor.cpu_share=1",
            "querier.incidents.enabled=false", "jaeger.enabled=true", "zipkin.enabled=true"]


def measure(server: Clew, ask: Question) -> tuple[str, str]:
    """The cost as two columns of the table, and why the response is incomplete."""
    def counters() -> tuple[float, float]:
        read = by_label([server], "clew_storage_bytes_total")
        return cpu_seconds(server), sum(count for operation, count in read.items() if operation.startswith("get"))

    (cpu_before, read_before), problem = counters(), ask()
    cpu, read = counters()
    return f"{cpu - cpu_before:8.2f} {(read - read_before) / 1e6:8.0f}", problem


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hours", type=int, default=2)
    parser.add_argument("--rate", type=int, default=5_000, help="spans per second")
    parser.add_argument("--minutes", type=int, nargs="+", default=[10, 100], help="the lengths of the ranges")
    parser.add_argument("--only", default="", metavar="REGEX", help="the names of the questions to ask")
    options = parser.parse_args()
    zipkin, *others = (f"127.0.0.1:{port}" for port in free_ports(1 + len(PORTS)))
    jaeger = dict(zip(PORTS, others, strict=True))
    addresses = [f"zipkin.addr={zipkin}", *(f"jaeger.{name}_addr={address}" for name, address in jaeger.items())]
    with contextlib.closing(Clew([*SETTINGS, *addresses])) as server:
        end = send_hours(server.start(), options.hours, options.rate)
        wait_for_rest([server])
        print(f"ingest has taken {cpu_seconds(server):.0f} CPU seconds")
        ranges = [Questions(server, f"http://{jaeger['query']}", f"http://{zipkin}", end - 60 * minutes, end).all()
                  for minutes in options.minutes]
        print(f"{'CPU seconds and MB read':<42}" + "".join(f"{minutes:>10} minutes" for minutes in options.minutes))
        for name in filter(re.compile(options.only).search, ranges[0]):
            costs, problems = zip(*(measure(server, questions[name]) for questions in ranges), strict=True)
            print(f"{name:<42}", *costs, *filter(None, dict.fromkeys(problems)), flush=True)


if __name__ == "__main__":
    main()
