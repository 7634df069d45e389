"""What Tempo's clients ask, in their words, and what they read of the answers without a check: Grafana (data source,
editor, Traces Drilldown), Kiali, and Tempo's own command line and black-box checker."""

import re
import time
import urllib.parse

import pytest
from opentelemetry.proto.trace.v1 import trace_pb2

import wire
from dataset import BASE, SECOND, SPANS, TRACES, requests
from ledger import Ledger, request, span
from streaming import Client

CART = TRACES["cart"]
PROTOBUF = {"Accept": "application/protobuf"}
RANGE = {"start": BASE // SECOND - 10, "end": BASE // SECOND + 200_000}


@pytest.fixture(scope="module")
def server(clew_of_module):
    """Half of the spans in blocks, the others in the head."""
    server = clew_of_module()
    ledger = Ledger(server)
    assert ledger.send(requests(SPANS[::2]))
    server.flush()
    assert ledger.send(requests(SPANS[1::2]))
    return server


@pytest.fixture(scope="module")
def stream(server):
    client = Client(f"{server.host}:{server.http_port}")
    yield client
    client.close()


def json_of(answer):
    assert answer.status == 200, answer
    assert answer.headers["Content-Type"].startswith("application/json")
    return answer.json()


# --- Grafana -------------------------------------------------------------------------------------


def test_grafana_saves_a_data_source(server, stream):
    assert server.get("/api/echo").text == "echo\n"
    version = json_of(server.get("/api/status/buildinfo"))["version"]
    numbers = [int(part) for part in re.fullmatch(r"v?(\d+)\.(\d+)\.(\d+)", version).groups()]
    assert numbers >= [2, 2, 0]
    now = int(time.time())
    assert stream("Search", Query="{}", Limit=1, start=now - 900, end=now)


def decoded(field, kind):
    """As Grafana's decoder in Go takes it: 64-bit numbers are strings, others are not."""
    if kind == "text number":
        assert isinstance(field, str) and field.isdigit(), field
        return int(field)
    assert isinstance(field, kind) and not isinstance(field, bool), field
    return field


def as_table(body):
    """Rows of the trace table, read as the plugin does."""
    rows = []
    for trace in body["traces"]:
        row = {"id": decoded(trace["traceID"], str), "ms": decoded(trace.get("durationMs", 0), int),
               "start": decoded(trace["startTimeUnixNano"], "text number"), "spans": []}
        spanset = trace.get("spanSet") or trace["spanSets"][0]
        assert spanset == trace["spanSets"][0]
        row["matched"] = decoded(spanset["matched"], int)
        for shown in spanset["spans"]:
            decoded(shown["durationNanos"], "text number")
            decoded(shown["startTimeUnixNano"], "text number")
            values = {}
            for each in shown.get("attributes", []):
                ((kind, value),) = each["value"].items()
                values[each["key"]] = decoded(value, {
                    "stringValue": str, "intValue": str, "doubleValue": (int, float), "boolValue": int,
                }[kind]) if kind != "boolValue" else value
            row["spans"].append((shown["spanID"], shown.get("name", ""), values))
        rows.append(row)
    for stats in (each for trace in body["traces"] for each in trace.get("serviceStats", {}).values()):
        decoded(stats["spanCount"], int)
    return rows


@pytest.mark.parametrize("query,limit,spss,names", [
    # Search and explore.
    ("{}", 20, 3, None),
    ('{resource.service.name="shop" && name="GET /cart"}', 20, 3, {"cart"}),
    ("{status=error}", 20, 3, None),
    # Drilldown: the tabs for errors and for the structure of traces.
    ("{nestedSetParent<0 && status = error} | select(resource.service.name, event.exception.message, "
     "event.exception.stacktrace, event.exception.type) with(most_recent=true)", 400, 10, set()),
    ("{true && status = error} | select(resource.service.name, event.exception.message,event.exception.stacktrace,"
     "event.exception.type) with(most_recent=true)", 400, 10, None),
    ('({nestedSetParent<0 && resource.service.name="shop"} &>> { kind = server }) || ({nestedSetParent<0 && '
     'resource.service.name="shop"}) | select(status, resource.service.name, name, nestedSetParent, nestedSetLeft, '
     "nestedSetRight)", 200, 20, {"cart", "browse"}),
    # Filters on a table of spans, as newer versions write them.
    (f'{{trace:id = "{CART.id}" && (name = "charge" || name = "POST /charge")}}', 20, 3, {"cart"}),
    ('{rootServiceName = "shop" && rootName =~ "GET /c.*"}', 20, 3, {"cart"}),
])
def test_grafana_searches(server, stream, query, limit, spss, names):
    rows = as_table(json_of(server.get("/api/search", q=query, limit=limit, spss=spss, **RANGE)))
    assert rows or names == set()
    assert all(row["matched"] >= len(row["spans"]) > 0 for row in rows)
    assert [row["start"] for row in rows] == sorted((row["start"] for row in rows), reverse=True)
    if names is not None:
        by_id = {trace.id.lstrip("0"): key for key, trace in TRACES.items()}
        assert {by_id[row["id"]] for row in rows} == names
    last = stream("Search", Query=query, Limit=limit, SpansPerSpanSet=spss, **RANGE)
    streamed = [trace.traceID for message in last for trace in message.traces]
    assert streamed[len(streamed) - len(rows):] == [row["id"] for row in rows]


def test_the_structure_tab_gets_the_places_in_the_tree(server):
    body = json_of(server.get("/api/search", spss=20, limit=200, q=(
        '({nestedSetParent<0 && name="GET /cart"} &>> {true}) | '
        "select(status, resource.service.name, name, nestedSetParent, nestedSetLeft, nestedSetRight)")))
    (row,) = as_table(body)
    tree = {name: (int(values["nestedSetParent"]), int(values["nestedSetLeft"]), int(values["nestedSetRight"]))
            for _, name, values in row["spans"]}
    assert tree == {"GET /cart": (-1, 1, 6), "charge": (1, 2, 5), "POST /charge": (2, 3, 4)}


def test_grafana_opens_a_trace(server):
    answer = server.get(f"/api/v2/traces/{CART.id}", headers=PROTOBUF)
    fields = wire.fields(answer.body)
    trace = trace_pb2.TracesData.FromString(fields[1][0])
    assert sum(len(s.spans) for r in trace.resource_spans for s in r.scope_spans) == len(CART.spans)
    # The plugin follows pointers to these without a look.
    nobody = server.get("/api/v2/traces/dead", headers=PROTOBUF)
    assert nobody.status == 200 and nobody.body.startswith(b"\x0a\x00")
    assert server.get("/api/traces/dead", headers=PROTOBUF).status == 404


def twice(text):
    return urllib.parse.quote(urllib.parse.quote(text, safe=""), safe="")


def suggested(server, tag, **parameters):
    body = json_of(server.get(f"/api/v2/search/tag/{twice(tag)}/values", limit=5000, **parameters))
    return {each["value"] for each in body["tagValues"]}


def test_grafanas_editor_suggests(server):
    scopes = {each["name"]: each["tags"] for each in json_of(
        server.get("/api/v2/search/tags", limit=5000, **RANGE))["scopes"]}
    assert "service.name" in scopes["resource"] and "status" in scopes["intrinsic"]
    assert suggested(server, "status") == {"ok", "error", "unset"}
    assert suggested(server, 'span."a b"') == {"is a b"}
    services = suggested(server, "resource.service.name")
    assert {"shop", "pay", "tree"} <= services
    # While the user still types, what is finished restricts.
    for query in ['{resource.service.name="shop" && name=}', '{resource.service.name="shop"} && {',
                  '{resource.service.name="shop"} >> {resource.service.name=}',
                  '{resource.service.name="shop"} && {resource.service.name="pay" && name=',
                  '{resource.service.name="shop"} | {name = "']:
        found = suggested(server, "resource.service.name", q=query)
        assert found and found <= {"shop", "pay"}, query
    assert suggested(server, "resource.service.name", q="{name=} && {") == services


# --- Kiali ---------------------------------------------------------------------------------------


def service_of(attributes):
    return next(each["value"]["stringValue"] for each in attributes if each["key"] == "service.name")


def test_kiali_checks_health_and_tags(server, stream):
    assert server.get("/status/services").status == 200
    assert "service.name" in json_of(server.get("/api/search/tags"))["tagNames"]
    # A search for nothing in particular is its health check over gRPC.
    assert stream("Search")


def test_kiali_lists_traces_of_a_service(server, stream):
    query = ('{ .service.name = "shop"  } && {  }| select(status, .service_name, .node_id, .component, '
             ".upstream_cluster, .http.method, .response_flags, resource.hostname, name)")
    body = json_of(server.get("/api/search", q=query, spss=10, limit=100, minDuration="0ms", **RANGE))
    assert len(body["traces"]) == 2
    for trace in body["traces"]:
        # The first span is read, and its attributes, whatever is there.
        assert isinstance(trace["spanSet"]["spans"][0].get("attributes", []), list)
        assert len(trace["spanSet"]["spans"]) == min(10, trace["spanSet"]["matched"])
    assert any(each["value"] == {"stringValue": "error"} for trace in body["traces"]
               for shown in trace["spanSet"]["spans"] for each in shown["attributes"] if each["key"] == "status")
    streamed = stream("Search", Limit=100, SpansPerSpanSet=10, **RANGE, Query=(
        '{ .service.name = "shop" && .node_id =~ ".*"  } && {  }| select(status, .service_name, .node_id)'))
    assert [trace for message in streamed for trace in message.traces] == []


def test_kiali_opens_a_trace_and_sees_all_its_spans(server):
    """It reads the first scope of each batch, and no other."""
    ledger = Ledger(server, seed="kiali")
    trace_id = ledger.random.randbytes(16)
    message = request([span(trace_id, b"scope--1")], service="mesh")
    for number in (2, 3):
        scope = message.resource_spans[0].scope_spans.add()
        scope.scope.name = f"library {number}"
        scope.spans.append(span(trace_id, b"scope--%d" % number))
    assert ledger.send(message)
    for _ in range(2):
        batches = json_of(server.get(f"/api/traces/{trace_id.hex()}", headers={
            "Accept": "application/json", "Content-Type": "application/json"}))["batches"]
        assert service_of(batches[0]["resource"]["attributes"]) == "mesh"
        assert sum(len(batch["scopeSpans"][0]["spans"]) for batch in batches) == 3
        assert all(service_of(batch["resource"]["attributes"]) == "mesh" for batch in batches)
        server.flush()


# --- Tempo's own ---------------------------------------------------------------------------------


def test_tempos_command_line_searches_with_zeros(server):
    plain = json_of(server.get("/api/search", q="{}"))["traces"]
    assert json_of(server.get("/api/search", q="{}", spss=0))["traces"] == plain
    tags = json_of(server.get("/api/v2/search/tags", scope="span", limit=0, maxStaleValues=0, start=0, end=0))
    assert [scope["name"] for scope in tags["scopes"]] == ["span"]


def test_the_black_box_checker_finds_what_it_sent(server):
    """It compares what it reads with what it sent after both went through the same decoder in Go, where an empty
    message and none are two things. What a collector sends has an empty parent and an empty status."""
    ledger = Ledger(server, seed="vulture")
    trace_id = ledger.random.randbytes(16)
    key = b"\x0a\x01k\x12\x03\x0a\x01v"

    def field(number, content):
        return bytes([number << 3 | 2, len(content)]) + content

    times = b"\x39" + (1_700_000_000 * SECOND).to_bytes(8, "little") + b"\x41" + (
        1_700_000_001 * SECOND).to_bytes(8, "little")
    head = field(1, trace_id) + field(2, b"12345678")
    rest = field(5, b"op") + times + field(9, key)
    sent = field(1, field(1, b"") + field(2, field(2, head + field(4, b"") + rest + field(15, b""))))
    answer = ledger.channel.unary_unary("/opentelemetry.proto.collector.trace.v1.TraceService/Export")(sent)
    assert answer == b""
    want = field(1, field(1, b"") + field(2, field(1, b"") + field(2, head + rest + field(15, b""))))
    for _ in range(2):
        assert server.get(f"/api/traces/{trace_id.hex()}", headers=PROTOBUF).body == want
        server.flush()
