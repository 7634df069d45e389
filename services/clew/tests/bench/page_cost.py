"""Stores hours of production traffic, and measures its bytes and the first view of each page of the web UI."""

import argparse
import contextlib
import json
import statistics
from pathlib import Path

from bucket_contents import bytes_by_kind
from cluster import wait_until
from harness import Clew
from page_visits import PAGES, send_hours, visit
from span_cost import bucket_of, is_idle, live_block_bytes, wait_for_rest
from watch_cost import cpu_seconds

# Those of a querier in the chart's preset `small`.
MEMORY = ["read_memory_max=512MiB", "querier.cache_bytes=128MiB"]

# The spans expire at once, and leave their rollups.
EXPIRY = "compactor.retention.age=1s"


def first_view(server: Clew, page: str, start: int, end: int) -> tuple[float, float, int]:
    """The seconds until the last response, the CPU seconds, and the incomplete responses, with empty caches."""
    server.stop()
    server.start()
    wait_until(lambda: is_idle([server]), "the end of the restart")
    before = cpu_seconds(server)
    requests = visit(server, [page], start, end)[page]
    used = cpu_seconds(server) - before
    incomplete = [request for request in requests if request.status != 200 or request.partial]
    for request in incomplete:
        print(f"incomplete: {request.path}: {request.status} {request.partial}")
    return max(request.seconds for request in requests), used, len(incomplete)


def measure_pages(server: Clew, hours: int, end: int, views: int) -> dict[str, dict[str, float]]:
    figures = {}
    for page in PAGES:
        costs = [first_view(server, page, end - 3_600 * hours, end) for _ in range(views)]
        waits, cpu_times, incomplete = zip(*costs, strict=True)
        wait, used = statistics.median(waits), statistics.median(cpu_times)
        print(f"{hours:2} h  {page or 'home':18} {wait:5.1f} s  {used:5.1f} CPU-s", flush=True)
        figures[page or "home"] = {"seconds": wait, "CPU seconds": used, "incomplete": max(incomplete)}
    return figures


def expired_bytes(server: Clew) -> float:
    """Lets all spans expire. Returns the size of the blocks that are left, which only have rollups."""
    server.stop()
    server.settings.append(EXPIRY)
    server.start()
    wait_for_rest([server])
    return server.metric("clew_compactor_output_bytes_total")


def measure(server: Clew, options: argparse.Namespace) -> dict[str, object]:
    fault = f"--fault=slow-service,service=checkout,delay=300ms,from={3_600 * options.hours - 900}s,for=15m"
    end = send_hours(server, options.hours, options.rate, fault)
    wait_for_rest([server])
    spans, ingest = server.metric("clew_ingester_flushed_spans_total"), cpu_seconds(server) / options.hours
    print(f"ingesting, indexing and summing an hour takes {ingest:.0f} CPU-s", flush=True)
    stored = bytes_by_kind(bucket_of([server])) | {"blocks": live_block_bytes([server])}
    pages = {f"{hours} h": measure_pages(server, hours, end, options.views)
             for hours in (1, 24) if hours <= options.hours}
    stored["rollups of expired spans"] = expired_bytes(server)
    print("bytes per span: " + ", ".join(f"{kind} {size / spans:.2f}" for kind, size in stored.items()))
    return {"spans": spans, "CPU seconds of an hour of ingest": ingest, "pages": pages,
            "bytes per span": {kind: size / spans for kind, size in stored.items()}}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hours", type=int, default=2, help="with 24 or more, pages are also opened for a day")
    parser.add_argument("--rate", type=int, default=5_000, help="spans per second")
    parser.add_argument("--views", type=int, default=3, help="of each page; the figures are their medians")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures to this file")
    options = parser.parse_args()
    with contextlib.closing(Clew([*MEMORY, "compactor.cpu_share=1", "querier.incidents.enabled=false"])) as server:
        figures = measure(server.start(), options)
    if options.json:
        options.json.write_text(json.dumps(figures))


if __name__ == "__main__":
    main()
