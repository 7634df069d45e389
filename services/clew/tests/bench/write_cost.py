"""Measures the CPU time of a server per million spans, until they are in blocks, for each way to send them.

The spans are production traffic, exported from a first server. Each way gets a new server.
"""

import argparse
import contextlib
import gzip
import io
import itertools
import json
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from harness import Clew, free_ports, run_checked
from production_traffic import send_backdated
from watch_cost import cpu_seconds

RATE, REQUEST_SPANS, SENDERS = 2_000, 500, 4
PROTOBUF, JSON = {"Content-Type": "application/x-protobuf"}, {"Content-Type": "application/json"}
ZIPKIN_KINDS = {2: "SERVER", 3: "CLIENT", 4: "PRODUCER", 5: "CONSUMER"}


def export_traces(spans: int) -> tuple[list[bytes], list[bytes]]:
    """Each trace as a request in protobuf, and in JSON."""
    with contextlib.closing(Clew()) as server:
        send_backdated(server.start(), server, int(time.time()) - 3_000, spans // RATE, RATE)
        framed, lines = (server.get("/api/export", q="{}", format=name, timeout=300).body
                         for name in ("otlp-proto", "otlp-json"))
    stream = io.BytesIO(framed)
    return list(iter(lambda: stream.read(int.from_bytes(stream.read(4))), b"")), lines.splitlines()


def list_spans(body: bytes) -> Iterator[tuple[Any, Any]]:
    """Each with its resource."""
    for group in ExportTraceServiceRequest.FromString(body).resource_spans:
        yield from ((group.resource, span) for scope in group.scope_spans for span in scope.spans)


def to_zipkin(body: bytes) -> bytes:
    def texts(attributes: Any) -> dict[str, str]:
        return {pair.key: str(getattr(pair.value, pair.value.WhichOneof("value"))) for pair in attributes}

    return json.dumps([{
        "traceId": span.trace_id.hex(), "id": span.span_id.hex(), "parentId": span.parent_span_id.hex() or None,
        "name": span.name, "kind": ZIPKIN_KINDS.get(span.kind), "tags": texts(span.attributes),
        "timestamp": span.start_time_unix_nano // 1_000,
        "duration": max(1, (span.end_time_unix_nano - span.start_time_unix_nano) // 1_000),
        "localEndpoint": {"serviceName": texts(resource.attributes)["service.name"]},
    } for resource, span in list_spans(body)]).encode()


def to_logs(body: bytes) -> bytes:
    """A record for each span."""
    logs = ExportLogsServiceRequest()
    for resource, pairs in itertools.groupby(list_spans(body), lambda pair: pair[0]):
        records = logs.resource_logs.add(resource=resource).scope_logs.add().log_records
        for _, span in pairs:
            records.add(trace_id=span.trace_id, span_id=span.span_id, time_unix_nano=span.end_time_unix_nano,
                        severity_number=9, body={"string_value": f"{span.name} is done"},
                        attributes=span.attributes[:3])
    return logs.SerializeToString()


def post_all(url: str, headers: dict[str, str], bodies: list[bytes]) -> None:
    """Each sender keeps its connection, as exporters do."""
    address = urlsplit(url)

    def post_share(sender: int) -> None:
        with contextlib.closing(HTTPConnection(address.netloc)) as connection:
            for body in bodies[sender::SENDERS]:
                connection.request("POST", address.path, body, headers)
                response = connection.getresponse()
                text = response.read()
                assert response.status < 300, (response.status, text)

    with ThreadPoolExecutor(SENDERS) as pool:
        list(pool.map(post_share, range(SENDERS)))


def list_ways(traces: list[bytes], lines: list[bytes], per_request: int,
              zipkin: str) -> dict[str, Callable[[Clew], object]]:
    requests = [b"".join(some) for some in itertools.batched(traces, per_request, strict=False)]

    def in_json() -> list[bytes]:
        groups = (json.loads(line)["resourceSpans"] for line in lines)
        return [json.dumps({"resourceSpans": list(itertools.chain(*some))}).encode()
                for some in itertools.batched(groups, per_request, strict=False)]

    def send_with_logs(server: Clew) -> None:
        post_all(server.otlp_http, PROTOBUF, requests)
        post_all(f"{server.otlp_url}/v1/logs", PROTOBUF, list(map(to_logs, requests)))

    def import_file(server: Clew) -> None:
        path = server.dir / "traces.jsonl"
        path.write_bytes(b"\n".join(lines))
        run_checked("import", str(path), f"--url={server.url}", timeout=600)

    return {
        "OTLP protobuf": lambda server: post_all(server.otlp_http, PROTOBUF, requests),
        "with gzip": lambda server: post_all(server.otlp_http, PROTOBUF | {"Content-Encoding": "gzip"},
                                             [gzip.compress(body, 5) for body in requests]),
        "a trace per request": lambda server: post_all(server.otlp_http, PROTOBUF, traces),
        "with a log record for each span": send_with_logs,
        "OTLP JSON": lambda server: post_all(server.otlp_http, JSON, in_json()),
        "Zipkin JSON": lambda _: post_all(f"http://{zipkin}/api/v2/spans", JSON, list(map(to_zipkin, requests))),
        "clew import, without the command": import_file,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--spans", type=int, default=200_000)
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures to this file")
    options = parser.parse_args()
    traces, lines = export_traces(options.spans)
    spans, zipkin = sum(1 for trace in traces for _ in list_spans(trace)), f"127.0.0.1:{free_ports(1)[0]}"
    settings, costs = ["querier.incidents.enabled=false", "zipkin.enabled=true", f"zipkin.addr={zipkin}"], {}
    print(f"{'':<34}CPU seconds per million spans, and against protobuf")
    for name, send in list_ways(traces, lines, max(1, REQUEST_SPANS * len(traces) // spans), zipkin).items():
        with contextlib.closing(Clew(settings)) as server:
            idle = cpu_seconds(server.start())
            send(server)
            server.flush()
            costs[name] = (cpu_seconds(server) - idle) / spans * 1e6
        print(f"{name:<34}{costs[name]:6.1f} {costs[name] / costs['OTLP protobuf']:6.2f}", flush=True)
    if options.json:
        options.json.write_text(json.dumps({"CPU seconds per million spans": costs}))


if __name__ == "__main__":
    main()
