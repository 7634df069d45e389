"""Counts the instructions of ingest and queries, without logs and with a record per span (docs/design/logs.md).

The counts are those of the whole process. Waiting costs instructions too, so use an idle machine.

    make python
    PYTHONPATH=services/clew/tests/support CLEW_BINARY=path/to/clew \\
        ~/.cache/clew/venv/bin/python services/clew/tests/bench/log_cost.py
"""

import argparse
import os
import re
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from harness import BINARY, Clew, http
from log_records import post

START = int(time.time()) // 60 * 60 - 120
# Little work in the background, and patience with a slow process.
SETTINGS = ["querier.merge_rollups_above=0", "ingester.flush.age_max=1h", "compactor.poll_interval=1m",
            "ingester.raft_heartbeat=500ms", "metastore.raft_heartbeat=500ms", "distributor.append_timeout=60s",
            "ingester.append_timeout=50s", "ingester.read_timeout=50s", "querier.leader_wait=25s",
            "ingester.flush.age_target=1h"]
# None of them concerns events or text.
QUERIES = [("search", "{}"),
           ("search", "{ status = error }"),
           ("search", "{ kind = server && duration > 100ms }"),
           ("search", "{ kind = server } >> { status = error }"),
           ("search", "{ span.http.response.status_code != 200 }"),
           ("metrics/query_range", "{ span.http.response.status_code = 200 } | rate() by (name)"),
           ("metrics/query_range", "{ duration > 1ms } | quantile_over_time(duration, .9) by (kind)"),
           ("v2/search/tag/name/values", "{ kind = client }")]
ROUNDS = 4


def reference_requests(spans: int) -> list[bytes]:
    """What the load test sends."""
    requests: list[bytes] = []
    handler = grpc.unary_unary_rpc_method_handler(lambda body, _: requests.append(body) or b"")
    service = "opentelemetry.proto.collector.trace.v1.TraceService"
    sink = grpc.server(ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(service, {"Export": handler})])
    url = f"http://127.0.0.1:{sink.add_insecure_port('127.0.0.1:0')}"
    sink.start()
    options = ["--spans", str(spans), "--base", str(START), "--spread", "60s", "--compression", "none",
               "--reads", "0", "--otlp-url", url, "--query-url", url]
    subprocess.run([os.environ["CLEW_LOADTEST"], "run", *options], check=True, stdout=subprocess.DEVNULL)
    sink.stop(None)
    return sorted(requests)


def records_for(request: bytes) -> bytes:
    """For each span, a unique line with three attributes."""
    logs = ExportLogsServiceRequest()
    for group in ExportTraceServiceRequest.FromString(request).resource_spans:
        records = logs.resource_logs.add(resource=group.resource).scope_logs.add(scope={"name": "app"}).log_records
        for span in (span for scope in group.scope_spans for span in scope.spans):
            text = f"finished {span.name} for order {span.span_id.hex()} in {span.span_id[0]} ms"
            code = [{"key": "code.file.path", "value": {"string_value": "/app/orders.py"}},
                    {"key": "code.function.name", "value": {"string_value": span.name}},
                    {"key": "code.line.number", "value": {"int_value": len(span.name)}}]
            records.add(trace_id=span.trace_id, span_id=span.span_id, time_unix_nano=span.end_time_unix_nano,
                        severity_number=9, severity_text="INFO", body={"string_value": text}, attributes=code)
    return logs.SerializeToString()


def run_queries(server: Clew) -> None:
    """Each round has another range, so that no result comes from a cache."""
    for turn in range(ROUNDS):
        for path, query in QUERIES:
            response = server.get(f"/api/{path}", q=query, start=START - turn, end=START + 100, step="10s")
            assert response.status == 200 and "PARTIAL" not in response.text, response


def count_instructions(binary: str, requests: list[tuple[str, bytes]], profile: Path) -> dict[str, int]:
    """Writes a profile for each step: start, ingest, queries, flush, queries."""
    server = Clew(SETTINGS, launcher=["valgrind", "--tool=callgrind", f"--callgrind-out-file={profile}"])
    server.binary = binary
    counts: list[int] = []

    def end_step() -> None:
        subprocess.run(["vgdb", f"--pid={server.process.pid}", "dump"], check=True, capture_output=True)
        dump = Path(f"{profile}.{len(counts) + 1}").read_text()
        counts.append(int(re.findall(r"^totals: (\d+)", dump, re.MULTILINE)[0]))

    try:
        server.start(wait=False).wait_ready(300)
        # Only for its own binary does the harness wait for the feature level.
        server.binary = BINARY
        server.wait_formed(300)
        end_step()
        for signal, body in requests:
            response = post(server, signal, body)
            assert response.status == 200, response
        # A look-up waits until the head has indexed everything.
        server.trace("1")
        end_step()
        run_queries(server)
        end_step()
        # A flush goes on after its request has timed out.
        assert any(http("POST", server.url + "/flush").status == 204 for _ in range(10))
        end_step()
        run_queries(server)
        end_step()
    finally:
        server.close()
    _, ingest, head, flush, block = counts
    return {"ingest and flush": ingest + flush, "queries of the head": head, "queries of the block": block}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--spans", type=int, default=30_000)
    parser.add_argument("--baseline", help="an earlier binary to compare with, built in the same way")
    parser.add_argument("--profiles", type=Path, help="a directory in which to keep the profiles")
    options = parser.parse_args()
    spans = [("traces", body) for body in reference_requests(options.spans)]
    both = [each for request in spans for each in (("logs", records_for(request[1])), request)]
    runs = [("baseline", options.baseline, spans)] if options.baseline else []
    previous: dict[str, int] = {}
    with tempfile.TemporaryDirectory() as directory:
        for name, binary, requests in [*runs, ("spans", BINARY, spans), ("logs", BINARY, both)]:
            counts = count_instructions(binary, requests, Path(options.profiles or directory, name))
            for step, count in counts.items():
                change = f"{count / previous[step] - 1:+8.1%}" if previous else ""
                print(f"{name:9}{step:21}{count:15,}{change}", flush=True)
            previous = counts


if __name__ == "__main__":
    main()
