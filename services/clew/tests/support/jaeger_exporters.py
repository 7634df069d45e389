"""Sends a trace with each of OpenTelemetry's Jaeger exporters, and prints the IDs. Runs in `legacy_clients.VENV`."""

import json
import sys

from opentelemetry import trace
from opentelemetry.exporter.jaeger import thrift
from opentelemetry.exporter.jaeger.proto import grpc
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor, SpanExporter


def send_trace(exporter: SpanExporter) -> str:
    provider = TracerProvider(resource=Resource({"service.name": "shop", "region": "north"}))
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    tracer = provider.get_tracer("checkout", "1.2")
    link = trace.Link(trace.SpanContext(2**127 + 5, 2**63 + 6, is_remote=True))
    attributes = {"text": "größe", "count": -7, "ratio": 0.25, "cached": True, "password": "hunter2"}
    with tracer.start_as_current_span("order", kind=trace.SpanKind.SERVER) as root:
        with tracer.start_span("pay", kind=trace.SpanKind.CLIENT, attributes=attributes, links=[link]) as pay:
            pay.add_event("retry", {"attempt": 2})
            pay.set_status(trace.Status(trace.StatusCode.ERROR, "declined"))
    provider.shutdown()
    return f"{root.get_span_context().trace_id:032x}"


if __name__ == "__main__":
    grpc_port, http_port, udp_port = map(int, sys.argv[1:])
    exporters = {
        "grpc": grpc.JaegerExporter(collector_endpoint=f"127.0.0.1:{grpc_port}", insecure=True),
        "http": thrift.JaegerExporter(collector_endpoint=f"http://127.0.0.1:{http_port}/api/traces"),
        "udp": thrift.JaegerExporter(agent_host_name="127.0.0.1", agent_port=udp_port),
    }
    print(json.dumps({name: send_trace(exporter) for name, exporter in exporters.items()}))
