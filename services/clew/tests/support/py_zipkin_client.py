"""Sends traces with py-zipkin. Its protobuf messages cannot share a process with those of OpenTelemetry."""

import sys

from py_zipkin import Encoding
from py_zipkin.transport import SimpleHTTPTransport
from py_zipkin.zipkin import zipkin_span


def main(port: int) -> None:
    for service, encoding in (("py-json", Encoding.V2_JSON), ("py-protobuf", Encoding.V2_PROTO3)):
        transport = SimpleHTTPTransport("127.0.0.1", port)
        with zipkin_span(service, "outer", transport_handler=transport, sample_rate=100, encoding=encoding,
                         host="127.0.0.1"):
            with zipkin_span(service, "inner", binary_annotations={"items": "3", "error": "sold out"}) as inner:
                inner.add_annotation("retry")


if __name__ == "__main__":
    main(int(sys.argv[1]))
