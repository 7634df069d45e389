"""Sends a trace with each of OpenTelemetry's Zipkin exporters. Runs in `legacy_clients.VENV`."""

import sys

from opentelemetry.exporter.zipkin.json import ZipkinExporter as JsonExporter
from opentelemetry.exporter.zipkin.proto.http import ZipkinExporter as ProtobufExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.trace import Status, StatusCode


def main(port: int) -> None:
    for service, exporter in (("otel-json", JsonExporter), ("otel-protobuf", ProtobufExporter)):
        provider = TracerProvider(resource=Resource({"service.name": service}))
        provider.add_span_processor(SimpleSpanProcessor(exporter(endpoint=f"http://127.0.0.1:{port}/api/v2/spans")))
        tracer = provider.get_tracer("shop")
        with tracer.start_as_current_span("outer"), tracer.start_as_current_span("inner") as span:
            span.set_attribute("items", 3)
            span.add_event("retry", {"attempt": 2})
            span.set_status(Status(StatusCode.ERROR, "sold out"))
        provider.shutdown()


if __name__ == "__main__":
    main(int(sys.argv[1]))
