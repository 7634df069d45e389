"""Measures the CPU time of the service map of a week, over 30 days of 200 services.

    PYTHONPATH=../support CLEW_BINARY=path/to/clew python service_map_cost.py

It sends backdated spans to a new server, and asks what Grafana asks: first while the spans are
stored, then when only their rollups are left.
"""

import argparse
import random
import time

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from cluster import wait_until
from harness import Clew, run_clew
from ledger import Ledger, request, span

DAY = 86_400 * 10**9
SERVER, CLIENT, ERROR = 2, 3, 2
METRICS = ("total", "failed_total", "server_seconds_sum", "server_seconds_bucket")
REPEATS = 10


def calls(services: int, start: int, dice: random.Random) -> ExportTraceServiceRequest:
    """Every service calls two others."""
    spans: list[list] = [[] for _ in range(services)]
    for client in range(services):
        for server in ((client + 1) % services, (client + 7) % services):
            trace, call = dice.randbytes(16), dice.randbytes(8)
            alike = {"start": start, "duration": int(dice.lognormvariate(17, 1)),
                     "status": ERROR if dice.random() < 0.01 else 0}
            spans[client].append(span(trace, call, kind=CLIENT, **alike))
            spans[server].append(span(trace, dice.randbytes(8), call, kind=SERVER, **alike))
    return ExportTraceServiceRequest(resource_spans=[
        request(own, service=f"service-{number}").resource_spans[0] for number, own in enumerate(spans)])


def fill(server: Clew, options: argparse.Namespace) -> None:
    ledger, dice, now = Ledger(server), random.Random(1), time.time_ns()
    for day in range(options.days, 0, -1):
        for offset in range(0, DAY, DAY // (24 * options.calls)):
            ledger.stub.Export(calls(options.services, now - day * DAY + offset, dice))
        server.flush()


def measure(server: Clew, edges: int, state: str) -> None:
    for metric in METRICS:
        query = f"sum by (client, server) (rate(traces_service_graph_request_{metric}[7d]))"
        used = [server.metric("process_cpu_seconds_total")]
        for count in (1, REPEATS):
            for _ in range(count):
                answer = server.get("/prometheus/api/v1/query", query=query, timeout=120).json()
                assert len(answer["data"]["result"]) == edges and "warnings" not in answer, answer
            used.append(server.metric("process_cpu_seconds_total"))
        first, again = (used[1] - used[0]) * 1e3, (used[2] - used[1]) * 1e3 / REPEATS
        print(f"{state:13} {metric:22} {first:6.0f} ms of CPU at first, then {again:6.0f} ms", flush=True)


def expire(server: Clew) -> None:
    run_clew("tenant", "set", "single-tenant", "--retention=1s", "--addr", server.rpc_addr).check_returncode()
    server.stop()
    server.roles = []
    server.start()
    wait_until(lambda: not server.found_ids("{}", limit=1), "the end of the spans", 1_800)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=int, default=30)
    parser.add_argument("--services", type=int, default=200)
    parser.add_argument("--calls", type=int, default=6, help="per hour and pair of services")
    options = parser.parse_args()
    # A compactor would merge all days into one block, because they arrive together.
    server = Clew(["metastore.shards=1", "compactor.window=1s"],
                  roles=["metastore", "ingester", "distributor", "querier"])
    try:
        fill(server.start(), options)
        measure(server, 2 * options.services, "with spans")
        expire(server)
        measure(server, 2 * options.services, "rollups alone")
    finally:
        server.close()


if __name__ == "__main__":
    main()
