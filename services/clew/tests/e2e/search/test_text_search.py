"""Phrases and wildcards find what a plain scan finds, with the same excerpts, wherever the spans are stored."""

import json
import random
import re
import time
from dataclasses import dataclass, field

import pytest
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2
from opentelemetry.proto.common.v1 import common_pb2

import wire
from compaction import FAST, blocks, settle
from harness import http, run_clew
from ledger import Ledger, attribute, span

TRACES = 900
START = (int(time.time()) - 600) * 10**9
TEXTS = [
    "dial tcp: Connection refused", "CONNECTION REFUSED by peer", "connection reset", "connection  refused",
    "数据库连接被拒绝", "تم رفض الاتصال بالخادم", "Ошибка СОЕДИНЕНИЯ", "ΣΦΆΛΜΑ δικτύου", "price (USD): $5.00 [net]",
    'a "quoted"\nsecond line', "🎉 done",
]
PHRASES = [
    "connection refused", "ion ref", "连接被", "拒", "رفض الاتصال", "ошибка соединения", "σφάλμα", "(usd): $5.00 [",
    '"quoted"\nsecond', "🎉", "$5x00", "no such text", "request.id", "4711", "-Xmx4G", "req-000017", "req-0026",
]


@dataclass
class Span:
    trace: str
    id: str
    parent: str
    start: int
    name: str = "op"
    message: str = ""
    attributes: dict = field(default_factory=dict)
    events: list = field(default_factory=list)
    links: list = field(default_factory=list)
    resource: dict = field(default_factory=dict)
    scope: dict = field(default_factory=dict)

    def fields(self):
        """Field and value, in the order in which a phrase is looked for."""
        yield "span:name", self.name
        yield "span:statusMessage", self.message
        yield from scoped("span", self.attributes)
        for name, attributes in self.events:
            yield "event:name", name
            yield from scoped("event", attributes)
        for attributes in self.links:
            yield from scoped("link", attributes)
        yield from scoped("resource", self.resource)
        yield from scoped("instrumentation", self.scope)

    def find(self, phrase):
        """The first field with the phrase, and its text."""
        texts = ((name, value) for name, value in self.fields() if isinstance(value, str))
        return next(((name, text) for name, text in texts if phrase.lower() in text.lower()), None)


def scoped(scope, attributes):
    for key, value in attributes.items():
        for element in value if isinstance(value, list) else [value]:
            yield f"{scope}.{key}", element


def wildcard(*sets):
    """The values that a wildcard stands for in these sets of attributes."""
    named = [{"*": attributes["*"]} for attributes in sets if "*" in attributes]
    return [value for attributes in named[:1] or sets for _, value in scoped("", attributes)]


def plant(rng, each):
    """Puts a text into some field, sometimes beyond the part of it that a term holds."""
    text = rng.choice(TEXTS)
    if rng.random() < 0.3:
        text = "é at frame\n" * rng.randrange(30, 300) + text + " 末" * rng.randrange(100)
    match rng.randrange(11):
        case 0:
            each.name = text
        case 1:
            each.message = text
        case 2:
            each.attributes["note"] = text
        case 3:
            each.attributes["notes"] = ["first", text]
        case 4:
            each.attributes["request.id"] += " " + text
        case 5:
            each.attributes["*"] = text
        case 6:
            each.events.append((text, {}))
        case 7:
            each.events += [("retry", {"attempt": 1}), ("exception", {"exception.message": text})]
        case 8:
            each.links.append({"reason": text})
        case 9:
            each.resource["host.note"] = text
        case 10:
            each.scope["build"] = text


def generate():
    """A root with two children per trace. There are enough request IDs for them to become rare values."""
    rng, spans = random.Random(43), []
    for _ in range(TRACES):
        trace, root = rng.randbytes(16).hex(), rng.randbytes(8).hex()
        for span_id, parent in [(root, ""), (rng.randbytes(8).hex(), root), (rng.randbytes(8).hex(), root)]:
            number = len(spans)
            each = Span(trace, span_id, parent, START + number * 10**6)
            each.attributes = {"request.id": f"req-{number:06}", "size": 4700 + number % 50}
            each.resource = {"service.name": rng.choice(["shop", "cart"])}
            if number % 200 == 0:
                each.resource["process.command_line"] = "java -cp " + "lib.jar:" * 60 + " -Xmx4g"
            if rng.random() < 0.25:
                plant(rng, each)
            spans.append(each)
    return spans


SPANS = generate()


def key_values(attributes):
    def key_value(key, value):
        if not isinstance(value, list):
            return attribute(key, value)
        array = common_pb2.ArrayValue(values=[attribute("", element).value for element in value])
        return common_pb2.KeyValue(key=key, value=common_pb2.AnyValue(array_value=array))
    return [key_value(key, value) for key, value in attributes.items()]


def send(server, spans):
    request = trace_service_pb2.ExportTraceServiceRequest()
    for each in spans:
        message = span(bytes.fromhex(each.trace), bytes.fromhex(each.id), bytes.fromhex(each.parent), each.name,
                       each.start, status=2 if each.message else 0)
        message.status.message = each.message
        message.attributes.extend(key_values(each.attributes))
        for name, attributes in each.events:
            message.events.add(name=name, time_unix_nano=each.start, attributes=key_values(attributes))
        for attributes in each.links:
            message.links.add(trace_id=b"t" * 16, span_id=b"s" * 8, attributes=key_values(attributes))
        resource = request.resource_spans.add()
        resource.resource.attributes.extend(key_values(each.resource))
        resource.scope_spans.add(spans=[message]).scope.attributes.extend(key_values(each.scope))
    assert Ledger(server).send(request, timeout=60)


@pytest.fixture(scope="module", params=["head", "flushed", "split", "merged"])
def filled(request, clew_of_module):
    server = clew_of_module(*(FAST if request.param == "merged" else []))
    parts = [SPANS] if request.param in ("head", "flushed") else [SPANS[0::3], SPANS[1::3], SPANS[2::3]]
    for part in parts:
        send(server, part)
        if request.param in ("flushed", "merged") or part is not parts[-1]:
            server.flush()
    if request.param == "merged":
        settle(server, objects=1)
        assert min(block["level"] for block in blocks(server)) > 0
    yield server
    server.stop()


def search(server, query):
    """The attributes of every matching span, by its ID."""
    traces = server.search(query, limit=TRACES, spss=10)["traces"]
    spans = [each for trace in traces for spanset in trace["spanSets"] for each in spanset["spans"]]
    return {each["spanID"]: {pair["key"]: next(iter(pair["value"].values())) for pair in each.get("attributes", [])}
            for each in spans}


def quote(text):
    return json.dumps(text, ensure_ascii=False)


def excerpt(name, text, first, end):
    """The attributes for a match, as the reference describes them."""
    before = ("…" if first > 60 else "") + text[max(0, first - 60):first]
    after = text[end:end + 60] + ("…" if len(text) > end + 60 else "")
    position = f"{name}[{len(before)}:{len(before) + end - first}]"
    return {name: before + text[first:end] + after, "clew.highlight": position}


def test_phrases_find_what_a_scan_finds_and_show_where(filled):
    matched_fields = set()
    for phrase in PHRASES:
        expected = {}
        for each in SPANS:
            if found := each.find(phrase):
                name, text = found
                first = text.lower().index(phrase.lower())
                expected[each.id] = excerpt(name, text, first, first + len(phrase))
                matched_fields.add(name)
        assert bool(expected) == (phrase not in ("$5x00", "no such text", "request.id", "4711")), phrase
        assert search(filled, f"{{ {quote(phrase)} }}") == expected, phrase
    assert len(matched_fields) == 12


def has_text(values, pattern):
    return any(isinstance(value, str) and re.fullmatch(pattern, value, re.DOTALL) for value in values)


BY_ID = {each.id: each for each in SPANS}
CONDITIONS = {
    '{ "refused" && status = error }': lambda s: s.find("refused") and s.message,
    '{ "reset" || "连接" }': lambda s: s.find("reset") or s.find("连接"),
    '{ "connection" && !"refused" }': lambda s: s.find("connection") and not s.find("refused"),
    '{ !"é" }': lambda s: not s.find("é"),
    '{ "connection" && event:name = "retry" }': lambda s: s.find("connection") and len(s.events) == 2,
    '{ "connection" } > { "req-" }': lambda s: s.parent and BY_ID[s.parent].find("connection"),
    '{ span.* = "connection reset" }': lambda s: "connection reset" in wildcard(s.attributes),
    '{ .* = "req-002650" }': lambda s: "req-002650" in wildcard(s.attributes, s.resource),
    '{ .* = "cart" }': lambda s: "cart" in wildcard(s.attributes, s.resource),
    "{ span.* > 4747 }": lambda s: "*" not in s.attributes and s.attributes["size"] > 4747,
    '{ span.* =~ "(?i).*refused.*" }': lambda s: has_text(wildcard(s.attributes), "(?i).*refused.*"),
    '{ resource.* =~ ".*Xmx.*" }': lambda s: has_text(wildcard(s.resource), ".*Xmx.*"),
    '{ instrumentation.* =~ ".*n.*" }': lambda s: has_text(wildcard(s.scope), ".*n.*"),
    '{ link.* =~ ".*n.*" }': lambda s: any(has_text(wildcard(link), ".*n.*") for link in s.links),
    '{ event.* = 1 && event:name = "retry" }': lambda s: len(s.events) == 2,
    '{ event.* = 1 && event:name = "exception" || "🎉" }': lambda s: s.find("🎉"),
    '{ resource.* != "shop" }': lambda s: "shop" not in wildcard(s.resource),
    '{ span.* !~ "req-.*" }': lambda s: "*" in s.attributes,
    '{ span."*" =~ ".+" }': lambda s: "*" in s.attributes,
}


def test_conditions_combine_as_in_a_scan(filled):
    for query, passes in CONDITIONS.items():
        expected = {each.id for each in SPANS if passes(each)}
        assert 0 < len(expected) < len(SPANS), query
        assert set(search(filled, query)) == expected, query


def test_metrics_count_what_a_scan_counts(filled):
    # Whole minutes without exemplars are what rollups answer, and they know no texts.
    minute = START // 10**9 // 60 * 60
    for query, passes in CONDITIONS.items():
        answer = filled.get("/api/metrics/query_range", q=f"{query} | count_over_time() with(exemplars=false)",
                            start=minute - 120, end=minute + 240, step=60).json()
        count = sum(sample.get("value", 0) for series in answer["series"] for sample in series["samples"])
        assert count == sum(1 for each in SPANS if passes(each)), query


def test_wildcards_show_the_attribute_that_matched(filled):
    found = search(filled, '{ resource.* =~ ".*Xmx.*" }')
    command = SPANS[0].resource["process.command_line"]
    assert found[SPANS[0].id] == excerpt("resource.process.command_line", command, len(command) - 5, len(command) - 2)
    plain = next(each for each in SPANS[2600:] if len(each.attributes) == 2 and not each.find(" "))
    request_id, size = plain.attributes.values()
    assert search(filled, f'{{ .* = "{request_id}" && span.* = {size} }} | select(span.size)') == {plain.id: {
        "size": str(size), "span.request.id": request_id, "span.size": str(size),
        "clew.highlight": "span.request.id[0:10] span.size[0:4]"}}


def test_tag_values_are_restricted(filled):
    answer = filled.get("/api/v2/search/tag/span.size/values", q='{ "σφάλμα" && span.size = ').json()
    expected = {str(each.attributes["size"]) for each in SPANS if each.find("σφάλμα")}
    assert {value["value"] for value in answer["tagValues"]} == expected and len(expected) < 50


def failed_span():
    return Span("ab" * 16, "cd" * 8, "", START, events=[("exception", {"exception.message": TEXTS[0]})])


def test_an_excerpt_is_an_ordinary_attribute_in_protobuf(clew):
    server = clew()
    send(server, [failed_span()])
    body = server.get("/api/search", {"Accept": "application/protobuf"}, q='{ "connection refused" }').body
    [trace] = wire.fields(body)[1]
    [message] = wire.fields(wire.fields(trace)[7][0])[1]
    pairs = map(common_pb2.KeyValue.FromString, wire.fields(message)[5])
    assert {pair.key: pair.value.string_value for pair in pairs} == {
        "event.exception.message": "dial tcp: Connection refused", "clew.highlight": "event.exception.message[10:28]"}


def test_commands_and_tools_show_the_excerpt_without_its_positions(clew):
    server = clew()
    send(server, [failed_span()])
    query = '{ "connection refused" }'
    call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call",
            "params": {"name": "search_traces", "arguments": {"query": query}}}
    tool = http("POST", f"{server.url}/api/mcp", json.dumps(call).encode(), {"Content-Type": "application/json"})
    for text in (run_clew("search", query, "--url", server.url).stdout, tool.text):
        assert "dial tcp: Connection refused" in text and "clew.highlight" not in text, text


def test_the_index_decides_a_phrase_in_short_texts(clew):
    server = clew()
    spans = [Span(f"{number + 1:032x}", f"{number + 1:016x}", "", START, message=TEXTS[number % 3],
                  resource={"process.command_line": "java " * 100}) for number in range(30)]
    send(server, spans)
    for _ in ("head", "block"):
        answer = server.search('{ "refused" }', explain="true", limit=100)
        assert len(answer["traces"]) == 20
        assert 'any text contains \\"refused\\"' in json.dumps(answer["explain"])
        assert not int(answer["metrics"].get("inspectedSpans", 0))
        negated = server.search('{ !"refused" }', limit=100)
        assert len(negated["traces"]) == 10 and not int(negated["metrics"].get("inspectedSpans", 0))
        server.flush()


def test_traces_are_deleted_by_phrase_and_the_record_does_not_keep_it(clew):
    server = clew()
    send(server, [failed_span(), Span("12" * 16, "34" * 8, "", START)])
    answer = http("POST", f"{server.url}/api/deletions?q=%7B%22refused%22%7D")
    assert answer.status == 200, answer
    assert server.found_ids("{}") == ["12" * 16]
    assert "refused" not in server.get("/api/deletions").text
