"""A redacted value is in no stored byte, wherever a translation puts it."""

import hmac
import json
import struct

import pytest

import jaeger_server as jaeger
from harness import free_ports, http
from zipkin_server import NOW, call

KEY, SECRET = "a key of the cluster", "hunter2-secret"
NAMES = ["password", "message", "event", "error", "otel.status_description", "otel.scope.name", "otel.library.version",
         "w3c.tracestate", "network.peer.address", "network.local.address", "peer.service", "service.name"]
RULES = {"drop": "drop {}", "hash": "hash {}", "cut": "cut {} to 3"}

ANNOTATIONS = [
    '"login":{"password":"%s","roles":["a"]}',
    '{"login":{"users":[{"password":"%s"}],"none":null}}',
    '"login":{"password":"%s","n":18446744073709551615}',
    '"login":{"padding":"' + "x" * 70_000 + '","password":"%s"}',
    '"login":' + '{"a":' * 200 + '{"password":"%s"}' + "}" * 200,
    'login: {"pass\\u0077ord" : "%s"}',
    'login|{"password":["a","%s"]}|0',
    '"login":{"size":"5"","password":"a"b,%s","roles":[a,b]}',
    '{"login":1,"password":"%s',
]
ZIPKIN = [
    *({"annotations": [{"timestamp": NOW, "value": text % SECRET}]} for text in ANNOTATIONS),
    *({"tags": {name: SECRET, "otel.status_code": "ERROR"}} for name in NAMES),
    {"remoteEndpoint": {"serviceName": SECRET, "ipv4": SECRET, "ipv6": SECRET},
     "tags": {"network.peer.address": "a", "peer.service": "b"}},
    {"localEndpoint": {"serviceName": SECRET, "ipv4": SECRET, "ipv6": SECRET}},
]


def encode_text(number, text):
    return struct.pack(">bhi", 11, number, len(text)) + text.encode()


def encode_list(number, structs):
    return struct.pack(">bhbi", 15, number, 12, len(structs)) + b"".join(each + b"\0" for each in structs)


def encode_tags(number, *names):
    return encode_list(number, [encode_text(1, name) + encode_text(3, SECRET) for name in names])


def encode_batch(trace_id):
    """A span for each name, which has it as a tag and in logs."""
    spans = [b"".join(struct.pack(">bhq", 10, *field) for field in ((1, trace_id), (3, number), (8, NOW)))
             + encode_tags(10, name) + encode_list(11, [encode_tags(2, name), encode_tags(2, name, "event")])
             for number, name in enumerate(NAMES, 1)]
    return b"\x0c\0\x01" + encode_text(1, "s") + encode_tags(2, *NAMES) + b"\0" + encode_list(2, spans) + b"\0"


@pytest.fixture(scope="module")
def redacting(clew_of_module):
    rules = ",".join(f"{rule.format(name)} for {tenant}" for tenant, rule in RULES.items() for name in NAMES)
    (port,) = free_ports(1)
    server = jaeger.start(clew_of_module, "multitenancy_enabled=true", "jaeger.udp_tenant=none", "zipkin.enabled=true",
                          f"zipkin.addr=127.0.0.1:{port}", f"distributor.redaction.rules=[{rules}]",
                          f"distributor.redaction.hash_key={KEY}", "distributor.redaction.mask_secrets=false")
    server.zipkin_port = port
    return server


@pytest.mark.parametrize("tenant", [*RULES, "none"])
def test_no_byte_of_a_trace_has_the_value(redacting, tenant):
    def encode_zipkin(trace_id):
        return json.dumps([{"traceId": trace_id, "id": f"{number:x}", "timestamp": NOW, **fields}
                           for number, fields in enumerate(ZIPKIN, 1)]).encode()

    headers = {"X-Scope-OrgID": tenant}
    assert call(redacting, "spans", encode_zipkin("1"), headers).status == 202
    assert http("POST", f"{redacting.url}/api/import", encode_zipkin("2"), headers).status == 200
    assert jaeger.post(redacting, encode_batch(3), headers | jaeger.THRIFT).status == 202
    hashed = hmac.digest(KEY.encode(), SECRET.encode(), "sha256").hex()[:16]
    for trace_id, spans, logins in (("1", ZIPKIN, ANNOTATIONS), ("2", ZIPKIN, ANNOTATIONS), ("3", NAMES, [])):
        assert len(redacting.trace_spans(trace_id, headers)) == len(spans)
        stored = redacting.get(f"/api/traces/{trace_id}", headers | {"Accept": "application/protobuf"}).text
        found = (SECRET in stored, hashed in stored, stored.count("login"))
        assert found == (tenant == "none", tenant == "hash", len(logins)), trace_id


def test_the_rest_of_an_annotation_stays(redacting):
    sent = ['"login":{"password":"x","roles":["a"]}', 'login: {"password":{"a":"}"}, "n":1}', "plain"]
    span = {"traceId": "4", "id": "1", "annotations": [{"timestamp": NOW, "value": text} for text in sent]}
    headers = {"X-Scope-OrgID": "drop"}
    assert call(redacting, "spans", json.dumps([span]).encode(), headers).status == 202
    (span,) = call(redacting, "trace/4", headers=headers).json()
    assert [each["value"] for each in span["annotations"]] == [
        '"login":{"roles":["a"]}', 'login: {"password":"***", "n":1}', "plain"]
