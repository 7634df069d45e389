"""Counts the instructions for ingesting and flushing 30,000 spans, alone and with a log record each. Needs valgrind.

    CLEW_BINARY=… CLEW_LOADTEST=… ~/.cache/clew/venv/bin/python services/clew/tests/e2e/log_ingest_cost.py [--no-logs]
"""

import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from harness import Clew
from test_log_receiver import post


def reference_requests() -> list[bytes]:
    """What the load test sends."""
    requests: list[bytes] = []
    handler = grpc.unary_unary_rpc_method_handler(lambda body, _: requests.append(body) or b"")
    service = "opentelemetry.proto.collector.trace.v1.TraceService"
    sink = grpc.server(ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(service, {"Export": handler})])
    url = f"http://127.0.0.1:{sink.add_insecure_port('127.0.0.1:0')}"
    sink.start()
    options = ["--spans", "30000", "--compression", "none", "--reads", "0", "--otlp-url", url, "--query-url", url]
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


def count_instructions(requests: list[tuple[str, bytes]]) -> int:
    """Of a whole process. Waiting costs instructions too, so use an idle machine."""
    with tempfile.TemporaryDirectory() as directory:
        output = Path(directory, "counts")
        valgrind = ["valgrind", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={output}"]
        server = Clew(["querier.merge_rollups_above=0", "distributor.append_timeout=60s"], launcher=valgrind)
        try:
            server.start(wait=False)
            server.wait_ready(300)
            server.wait_formed()
            for signal, body in requests:
                response = post(server, signal, body)
                assert response.status == 200, response
            server.flush()
            server.stop()
        finally:
            server.close()
        return int(re.findall(r"^summary: (\d+)", output.read_text(), re.MULTILINE)[0])


if __name__ == "__main__":
    spans, idle = reference_requests(), count_instructions([])
    print(f"spans: {count_instructions([('traces', body) for body in spans]) - idle:,}")
    if "--no-logs" not in sys.argv:
        both = [request for body in spans for request in (("logs", records_for(body)), ("traces", body))]
        print(f"with logs: {count_instructions(both) - idle:,}")
