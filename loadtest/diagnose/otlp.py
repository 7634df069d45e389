"""Encodes spans as OTLP protobuf and sends them over HTTP. Attributes repeat, so their encodings are cached."""

from __future__ import annotations

import collections
import dataclasses
import functools
import struct
import time
import urllib.error
import urllib.request
from collections.abc import Iterable, Mapping

Value = str | bool | int | float
Attributes = dict[str, Value]

INTERNAL, SERVER, CLIENT, PRODUCER, CONSUMER = 1, 2, 3, 4, 5
BATCH_SPANS = 4000
ATTEMPTS = 60


@dataclasses.dataclass(slots=True)
class Span:
    """Times are Unix milliseconds. `resource` is the result of `encode_resource`."""

    resource: bytes
    trace_id: bytes
    span_id: bytes
    parent_id: bytes
    name: str
    kind: int
    start: float
    end: float
    attributes: Attributes
    error: str | None = None
    exception: Attributes | None = None
    link: Span | None = None
    clock_offset: float = 0.0


def varint(number: int) -> bytes:
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def field(number: int, content: bytes) -> bytes:
    """A length-delimited field."""
    return varint(number << 3 | 2) + varint(len(content)) + content


@functools.lru_cache(maxsize=1 << 15, typed=True)
def encode_attribute(number: int, key: str, value: Value) -> bytes:
    if isinstance(value, str):
        encoded = field(1, value.encode())
    elif isinstance(value, bool):
        encoded = b"\x10" + varint(value)
    elif isinstance(value, int):
        encoded = b"\x18" + varint(value % (1 << 64))
    else:
        encoded = b"\x21" + struct.pack("<d", value)
    return field(number, field(1, key.encode()) + field(2, encoded))


def encode_attributes(number: int, attributes: Mapping[str, Value]) -> bytes:
    return b"".join([encode_attribute(number, key, value) for key, value in attributes.items()])


def encode_resource(attributes: Mapping[str, Value]) -> bytes:
    return field(1, encode_attributes(1, attributes))


@functools.cache
def encode_name_and_kind(name: str, kind: int) -> bytes:
    return field(5, name.encode()) + b"\x30" + varint(kind)


def encode_span(span: Span) -> bytes:
    start, end = int((span.start + span.clock_offset) * 1e6), int((span.end + span.clock_offset) * 1e6)
    parts = [
        struct.pack("<2s16s2s8scQcQ", b"\x0a\x10", span.trace_id, b"\x12\x08", span.span_id, b"9", start, b"A", end),
        b"\x22\x08" + span.parent_id if span.parent_id else b"",
        encode_name_and_kind(span.name, span.kind),
        encode_attributes(9, span.attributes),
    ]
    if span.exception:
        event = b"\x09" + struct.pack("<Q", end) + field(2, b"exception") + encode_attributes(3, span.exception)
        parts.append(field(11, event))
    if span.link:
        parts.append(field(13, field(1, span.link.trace_id) + field(2, span.link.span_id)))
    if span.error is not None:
        parts.append(field(15, field(2, span.error.encode()) + b"\x18\x02"))
    encoded = b"".join(parts)
    return b"\x12" + varint(len(encoded)) + encoded


def encode_request(spans: Iterable[Span]) -> bytes:
    by_resource = collections.defaultdict(list)
    for span in spans:
        by_resource[span.resource].append(encode_span(span))
    scope = field(1, field(1, b"shop") + field(2, b"1.0"))
    return b"".join(field(1, resource + field(2, scope + b"".join(each))) for resource, each in by_resource.items())


def tenant_header(tenant: str | None) -> dict[str, str]:
    return {"X-Scope-OrgID": tenant} if tenant else {}


def post(url: str, tenant: str | None, body: bytes) -> None:
    """Retries what OTLP says may be retried."""
    headers = {"Content-Type": "application/x-protobuf", **tenant_header(tenant)}
    for attempts_left in reversed(range(ATTEMPTS)):
        try:
            with urllib.request.urlopen(urllib.request.Request(url, body, headers), timeout=120) as response:
                # A response has no other field than `partial_success`.
                if len(refusal := response.read()) > 2:
                    raise OSError(f"the server refused spans: {refusal.decode(errors='replace')}")
                return
        except urllib.error.HTTPError as error:
            if error.code not in (429, 502, 503, 504) or not attempts_left:
                raise
            time.sleep(float(error.headers.get("Retry-After", 1)))


def send(base_url: str, tenant: str | None, traces: Iterable[list[Span]]) -> int:
    """Returns the number of spans."""
    url, count = base_url.rstrip("/") + "/v1/traces", 0
    batch: list[Span] = []
    for spans in traces:
        batch += spans
        count += len(spans)
        if len(batch) >= BATCH_SPANS:
            post(url, tenant, encode_request(batch))
            batch = []
    if batch:
        post(url, tenant, encode_request(batch))
    return count
