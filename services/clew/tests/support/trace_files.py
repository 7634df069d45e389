"""One trace in the formats of other programs, in the shapes that their sources write."""

import base64
import copy
import csv
import io
import json
import struct

import zstandard
from google.protobuf import json_format
from opentelemetry.proto.trace.v1 import trace_pb2

# In microseconds. As milliseconds in a double, this has a rounding error.
START = 1_700_000_000_123_457
ROOT, CHILD = "00000000000000a1", "0b00000000000002"
SERVER, CLIENT, ERROR = 2, 3, 2


def expected(shift=0):
    """What `stored` returns for the trace."""
    start = START * 1000 + shift
    return [
        (ROOT, "", "shop", "get /café", SERVER, start, start + 9_000_000, 0, "eu", []),
        (CHILD, ROOT, "db", "select", CLIENT, start + 1_000_000, start + 3_500_000, ERROR, "eu",
         [("retry", start + 2_000_000)]),
    ]


def stored(server, trace_id, headers=None):
    """What all formats can say about the spans of a trace."""
    def text(attributes, key):
        return next((each.value.string_value for each in attributes if each.key == key), None)

    return sorted(
        (span.span_id.hex(), span.parent_span_id.hex(), text(resource.resource.attributes, "service.name"), span.name,
         span.kind, span.start_time_unix_nano, span.end_time_unix_nano, span.status.code,
         text(span.attributes, "region"), [(event.name, event.time_unix_nano) for event in span.events])
        for resource in server.trace(trace_id, headers)[0] for scope in resource.scope_spans for span in scope.spans)


def dump(value, **options):
    return json.dumps(value, ensure_ascii=False, **{"separators": (",", ":"), **options}).encode()


def attributes(**values):
    return [{"key": key.replace("_", "."), "value": {"stringValue": value}} for key, value in values.items()]


def otlp(trace_id):
    return {"resourceSpans": [
        {"resource": {"attributes": attributes(service_name=service)}, "scopeSpans": [{"scope": {}, "spans": [{
            "traceId": trace_id, "spanId": span_id, "parentSpanId": parent, "name": name, "kind": kind,
            "startTimeUnixNano": str(start), "endTimeUnixNano": str(end), "status": {"code": status},
            "attributes": attributes(region=region),
            "events": [{"name": event, "timeUnixNano": str(time)} for event, time in events],
        }]}]} for span_id, parent, service, name, kind, start, end, status, region, events in expected()]}


def spans_of(request):
    return [span for each in request["resourceSpans"] for scope in each["scopeSpans"] for span in scope["spans"]]


def message(request):
    request = copy.deepcopy(request)
    for span in spans_of(request):
        for key in ("traceId", "spanId", "parentSpanId"):
            span[key] = base64.b64encode(bytes.fromhex(span[key])).decode()
    return json_format.ParseDict(request, trace_pb2.TracesData())


def protobuf(request):
    return message(request).SerializeToString()


def requests(trace_id):
    """A request per span."""
    return [{"resourceSpans": [each]} for each in otlp(trace_id)["resourceSpans"]]


def prefixed(messages):
    return b"".join(struct.pack(">I", len(each)) + each for each in messages)


def tempo(trace_id):
    """With IDs in base64, and enums by name."""
    return json_format.MessageToDict(message(otlp(trace_id)))["resourceSpans"]


def tempo_v2_protobuf(trace_id):
    trace = protobuf(otlp(trace_id))
    return b"\x0a" + bytes([len(trace) & 0x7F | 0x80, len(trace) >> 7]) + trace + b"\x12\x02\x08\x07"


def grafana_otlp(trace_id):
    """Grafana does not pad the IDs of links, and writes any other value as `stringValue`."""
    batches = otlp(trace_id)["resourceSpans"]
    for batch in batches:
        (span,) = batch.pop("scopeSpans")[0]["spans"]
        span["kind"] = {SERVER: "SPAN_KIND_SERVER", CLIENT: "SPAN_KIND_CLIENT"}[span["kind"]]
        span["startTimeUnixNano"] = int(span["startTimeUnixNano"])
        span["links"] = [{"traceId": "abc", "spanId": CHILD, "attributes": [], "droppedAttributesCount": 0}]
        span["attributes"] += [{"key": "map", "value": {"stringValue": {"a": 1}}},
                               {"key": "huge", "value": {"intValue": 1e300}}]
        batch["instrumentationLibrarySpans"] = [{"spans": [span], "instrumentationLibrary": {"name": "lib"}}]
    return {"batches": batches}


def columns(trace_id):
    rows = [{
        "traceID": trace_id.removeprefix("0" * 16), "spanID": span_id, "parentSpanID": parent, "operationName": name,
        "serviceName": service, "kind": {SERVER: "server", CLIENT: "client"}[kind], "statusCode": status,
        "serviceTags": [{"value": service, "key": "service.name"}], "startTime": start / 1e6,
        "duration": (end - start) / 1e6, "references": None, "tags": [{"value": region, "key": "region"}],
        "logs": [{"timestamp": time / 1e6, "fields": [], "name": event} for event, time in events] or None,
    } for span_id, parent, service, name, kind, start, end, status, region, events in expected()]
    return {name: [row[name] for row in rows] for name in rows[0]}


def frame(table):
    fields = [{"name": name, "type": "other"} for name in table]
    return {"schema": {"name": "Trace", "refId": "A", "fields": fields}, "data": {"values": list(table.values())}}


def grafana_response(trace_id):
    frames = [frame(columns(trace_id)), frame({"id": [ROOT], "title": ["shop"]})]
    return {"request": {"url": "api/ds/query", "data": {"queries": []}},
            "response": {"results": {"A": {"status": 200, "frames": frames, "refId": "A"}}}}


def grafana_panel(trace_id):
    """From the Jaeger data source, which has kind and status as tags."""
    table = columns(trace_id)
    for tags, kind, status in zip(table["tags"], table.pop("kind"), table.pop("statusCode"), strict=True):
        tags += [{"key": "span.kind", "value": kind}, {"key": "error", "value": status == ERROR}]
    table["serviceTags"] = [[], []]
    fields = [{"name": name, "config": {}, "values": values} for name, values in table.items()]
    return {"state": "Done", "series": [{"fields": fields, "length": 2}], "timeRange": {"from": "now-1h"}}


def grafana_csv(trace_id, delimiter=","):
    table, text = columns(trace_id), io.StringIO()
    csv.writer(text, delimiter=delimiter, quoting=csv.QUOTE_NONNUMERIC).writerow(table)
    for row in zip(*table.values(), strict=True):
        csv.writer(text, delimiter=delimiter).writerow(json.dumps(c) if isinstance(c, list) else c for c in row)
    return text.getvalue()


def jaeger(trace_id, fraction=0):
    """Grafana computes its microseconds from milliseconds, so they may have a `fraction`."""
    def tag(key, value):
        return {"key": key, "type": "bool" if value is True else "string", "value": value}

    short = trace_id.removeprefix("0" * 16)
    spans = [{
        "traceID": short, "spanID": span_id, "flags": 1, "operationName": name, "processID": f"p{service}",
        "references": [{"refType": "CHILD_OF", "traceID": short, "spanID": parent}] if parent else [],
        "startTime": start // 1000 + fraction, "duration": (end - start) // 1000, "warnings": None,
        "tags": [tag("region", region), tag("span.kind", {SERVER: "server", CLIENT: "client"}[kind]),
                 *([tag("error", True)] if status else [])],
        "logs": [{"timestamp": time // 1000 + fraction, "fields": [tag("event", event)]} for event, time in events],
    } for span_id, parent, service, name, kind, start, end, status, region, events in expected()]
    processes = {f"p{name}": {"serviceName": name, "tags": []} for name in ("shop", "db")}
    trace = {"traceID": short, "spans": spans, "processes": processes, "warnings": None}
    return {"data": [trace], "total": 0, "limit": 0, "offset": 0, "errors": None}


def zipkin(trace_id):
    return [{
        "traceId": trace_id.removeprefix("0" * 16), "id": span_id, **({"parentId": parent} if parent else {}),
        "name": name, "kind": {SERVER: "SERVER", CLIENT: "CLIENT"}[kind], "timestamp": start // 1000,
        "duration": (end - start) // 1000, "localEndpoint": {"serviceName": service},
        "annotations": [{"timestamp": time // 1000, "value": event} for event, time in events],
        "tags": {"region": region, **({"error": "true"} if status else {})},
    } for span_id, parent, service, name, kind, start, end, status, region, events in expected()]


TEXT_FORMATS = {
    "otlp": otlp,
    "tempo_v1": lambda t: {"batches": tempo(t)},
    "tempo_v2": lambda t: {"trace": {"resourceSpans": tempo(t)}, "metrics": {"inspectedBytes": "7"}},
    "grafana_otlp": grafana_otlp,
    "grafana_frames": lambda t: [frame(columns(t))],
    "grafana_response": grafana_response,
    "grafana_panel": grafana_panel,
    "jaeger": jaeger,
    "jaeger_trace": lambda t: jaeger(t)["data"][0],
    "zipkin": zipkin,
    "zipkin_traces": lambda t: [zipkin(t)],
}

OTHER_FORMATS = {
    "protobuf": lambda t: protobuf(otlp(t)),
    "tempo_v2_protobuf": tempo_v2_protobuf,
    "lines": lambda t: b"".join(dump(each) + b"\n" for each in requests(t)),
    "prefixed_protobuf": lambda t: prefixed(map(protobuf, requests(t))),
    "prefixed_protobuf_zstd": lambda t: prefixed(zstandard.compress(protobuf(each)) for each in requests(t)),
    "prefixed_json_zstd": lambda t: prefixed(zstandard.compress(dump(each)) for each in requests(t)),
    "jaeger_v3": lambda t: b"".join(dump({"result": each}) for each in requests(t)),
    "grafana_csv": lambda t: grafana_csv(t).encode("utf-8-sig"),
    "grafana_csv_excel": lambda t: ("sep=;\r\n" + grafana_csv(t, ";")).encode("utf-16"),
}
