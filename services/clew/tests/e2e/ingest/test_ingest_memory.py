"""A small compressed request does not take many times its limit before it is refused."""

import gzip

import pytest

from harness import http
from zipkin_server import call, start

LIMIT = 16 << 20
SIZE = LIMIT - 4096
JSON, PROTOBUF = "application/json", "application/x-protobuf"


def nest(content, *numbers):
    """Length-delimited fields, from the innermost."""
    for number in numbers:
        size = len(content)
        length = [size >> shift & 0x7F | 0x80 for shift in (0, 7, 14)] + [size >> 21]
        content = bytes([number << 3 | 2, *length]) + content
    return content


def zipkin_json(fields):
    return lambda text: b'[{"traceId":"1","id":"1",' + fields % text + b"}]"


CASES = {
    "zipkin tag": (JSON, zipkin_json(b'"tags":{"a":"%b"}'), b"\xff", 413),
    "zipkin name": (PROTOBUF, lambda text: nest(nest(b"1" * 8, 1) + nest(b"1" * 8, 3) + nest(text, 5), 1),
                    b"\xff", 413),
    "otlp name": (PROTOBUF, lambda text: nest(nest(b"1" * 16, 1) + nest(b"1" * 8, 2) + nest(text, 5), 2, 2, 1),
                  b"\xff", 413),
    # An error message would have six characters for each of these bytes.
    "zipkin endpoint": (JSON, zipkin_json(b'"localEndpoint":"%b"'), b"\x7f", 400),
    "otlp list": (JSON, lambda text: b'{"resourceSpans":"%b"}' % text, b"\x7f", 400),
}


@pytest.mark.parametrize("name", CASES)
def test_a_text_that_would_grow_is_refused_first(clew, name):
    content_type, encode, byte, status = CASES[name]
    server = start(clew, "distributor.decompressed_bytes_max=16MiB", "distributor.redaction.rules=[mask card-numbers]")
    body, headers = gzip.compress(encode(byte * SIZE), 1), {"Content-Type": content_type, "Content-Encoding": "gzip"}
    before = server.peak_bytes()
    answer = http("POST", server.otlp_http, body, headers) if "otlp" in name else call(server, "spans", body, headers)
    assert answer.status == status, answer
    assert server.peak_bytes() - before < 4 * LIMIT
