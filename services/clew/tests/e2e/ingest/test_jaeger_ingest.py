"""Jaeger's protocols for spans, with real clients."""

import gzip
import json
import socket
import struct
import subprocess
import time

import pytest

import legacy_clients
import npm
from harness import eventually, http
from jaeger_server import THRIFT, post, start


@pytest.fixture(scope="module")
def jaeger(clew_of_module):
    return start(clew_of_module, "distributor.redaction.rules=drop password")


def read_attributes(message):
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in message.attributes}


def fetch_spans(server, trace_id, count, headers=None):
    """The resource, the scope and the span, by the name of the span."""
    path = f"/api/traces/{trace_id}"
    # Nobody acknowledges a datagram.
    eventually(lambda: server.get(path, headers).status == 200 and len(server.trace_spans(trace_id, headers)) == count,
               seconds=120)
    return {span.name: (resource.resource, scope.scope, span) for resource in server.trace(trace_id, headers)[0]
            for scope in resource.scope_spans for span in scope.spans}


def encode_batch(*trace_ids):
    """A batch in Thrift's binary protocol, with a span named `op` for each ID."""
    now = time.time_ns() // 1000
    spans = [b"".join(struct.pack(">bhq", 10, *field) for field in ((1, low), (3, 1), (8, now), (9, 5)))
             + b"\x0b\0\x05\0\0\0\x02op\0" for low in trace_ids]
    return b"\x0c\0\x01\x0b\0\x01\0\0\0\x01s\0" + struct.pack(">bhbi", 15, 2, 12, len(spans)) + b"".join(spans) + b"\0"


def send_datagram(server, datagram):
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.sendto(datagram, ("127.0.0.1", server.jaeger_ports["thrift_binary"]))


def test_the_exporters_of_opentelemetry_for_python(jaeger):
    ports = [str(jaeger.jaeger_ports[name]) for name in ("grpc", "thrift_http", "thrift_compact")]
    command = [legacy_clients.find_python(), legacy_clients.HERE / "jaeger_exporters.py", *ports]
    sent = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=60).stdout)
    assert len(sent) == 3
    for transport, trace_id in sent.items():
        spans = fetch_spans(jaeger, trace_id, 2)
        (resource, scope, pay), (_, _, order) = spans["pay"], spans["order"]
        # The Thrift exporter sends the attributes of the resource only as tags of spans.
        process_tags = {"region": "north"} if transport == "grpc" else {}
        assert read_attributes(resource) == {"service.name": "shop", **process_tags}, transport
        assert (scope.name, scope.version) == ("checkout", "1.2"), transport
        assert (order.kind, pay.kind, pay.parent_span_id) == (2, 3, order.span_id), transport
        assert (order.status.code, pay.status.code, pay.status.message) == (0, 2, "declined"), transport
        assert order.start_time_unix_nano <= pay.start_time_unix_nano < pay.end_time_unix_nano, transport
        attributes = read_attributes(pay)
        assert {"text": "größe", "count": -7, "ratio": 0.25, "cached": True}.items() <= attributes.items(), transport
        assert not {"password", "span.kind", "error"} & attributes.keys(), transport
        assert [(event.name, read_attributes(event)["attempt"]) for event in pay.events] == [("retry", 2)], transport
        links = [(int.from_bytes(link.trace_id, "big"), int.from_bytes(link.span_id, "big")) for link in pay.links]
        assert links == [(2**127 + 5, 2**63 + 6)], transport
    query = '{ resource.service.name = "shop" && status = error && kind = client && span.count = -7 }'
    assert set(jaeger.found_ids(query)) == set(sent.values())


@pytest.mark.parametrize("transport", ["udp", "http"])
def test_jaeger_client_for_node(jaeger, transport):
    reporter = {
        "udp": {"agentHost": "127.0.0.1", "agentPort": jaeger.jaeger_ports["thrift_binary"]},
        "http": {"collectorEndpoint": f"http://127.0.0.1:{jaeger.jaeger_ports['thrift_http']}/api/traces"},
    }[transport]
    command = ["node", npm.script("jaeger.mjs"), json.dumps(reporter)]
    trace_id = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout.strip()
    spans = fetch_spans(jaeger, trace_id, 3)
    (resource, _, add), (_, _, store), (_, _, audit) = spans["add"], spans["store"], spans["audit"]
    assert {"service.name": "cart", "region": "south"}.items() <= read_attributes(resource).items()
    assert (add.kind, store.status.code, store.parent_span_id, len(store.links)) == (2, 2, add.span_id, 0)
    assert read_attributes(store) == {"ratio": 0.25, "payload": b"\0\xff"}
    assert [(event.name, read_attributes(event)) for event in store.events] == [("retry", {"cause": "timeout"})]
    assert audit.parent_span_id == add.span_id
    assert [read_attributes(link) for link in audit.links] == [{"opentracing.ref_type": "follows_from"}]

    jaeger.flush()
    (trace,) = http("GET", f"http://127.0.0.1:{jaeger.jaeger_ports['query']}/api/traces/{trace_id}").json()["data"]
    returned = {span["operationName"]: span for span in trace["spans"]}
    assert [reference["refType"] for reference in returned["audit"]["references"]] == ["FOLLOWS_FROM"]
    assert {"key": "payload", "type": "binary", "value": "AP8="} in returned["store"]["tags"]
    assert [field["key"] for field in returned["store"]["logs"][0]["fields"]] == ["event", "cause"]
    assert (trace["traceID"], returned["store"]["flags"]) == (trace_id.rjust(16, "0"), 1)


def test_an_invalid_span_is_rejected_alone(jaeger):
    answer = post(jaeger, gzip.compress(encode_batch(0, 0x71)), {**THRIFT, "Content-Encoding": "gzip"})
    assert answer.status == 202 and "1 span rejected, invalid_trace_id" in answer.text
    assert len(jaeger.trace_spans("71")) == 1


def test_refusals_name_their_cause(jaeger):
    for answer, status, cause in [
        (post(jaeger, encode_batch(1)[:-1]), 400, "truncated"),
        (post(jaeger, b"\x0f\0\x02\x0c\x7f\xff\xff\xff"), 400, "exceeds the message"),
        (post(jaeger, b"{}", {"Content-Type": "application/json"}), 415, "use application/x-thrift"),
        (post(jaeger, b"", path="/v1/traces"), 404, "OTLP goes to port 4317"),
    ]:
        assert answer.status == status and cause in answer.text, answer
    send_datagram(jaeger, b"not Thrift")
    refused = 'clew_distributor_requests_total{code="InvalidArgument",protocol="jaeger_thrift_udp"}'
    eventually(lambda: jaeger.metric(refused) == 1, seconds=120)


def test_tenants_and_limits_apply(clew):
    server = start(clew, "multitenancy_enabled=true", "jaeger.udp_tenant=agents", "distributor.spans_max=2")
    shop, agents = {"X-Scope-OrgID": "shop"}, {"X-Scope-OrgID": "agents"}
    assert post(server, encode_batch(1)).status == 401
    assert "too many spans" in post(server, encode_batch(1, 2, 3), {**THRIFT, **shop}).text
    assert post(server, encode_batch(4), {**THRIFT, **shop}).status == 202
    send_datagram(server, b"\x80\x01\0\x04\0\0\0\x09emitBatch\0\0\0\0\x0c\0\x01" + encode_batch(5) + b"\0")
    fetch_spans(server, "5", 1, agents)
    assert [int(found, 16) for found in server.found_ids("{}", shop)] == [4]
    assert [int(found, 16) for found in server.found_ids("{}", agents)] == [5]
