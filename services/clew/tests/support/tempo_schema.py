"""Decodes JSON as Grafana does: strictly, against the messages that Tempo's API had in May 2025."""

from collections.abc import Callable

from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.message import Message
from opentelemetry.proto.common.v1 import common_pb2
from opentelemetry.proto.resource.v1 import resource_pb2
from opentelemetry.proto.trace.v1 import trace_pb2

Field = descriptor_pb2.FieldDescriptorProto

SCALARS = {
    "string": Field.TYPE_STRING,
    "uint32": Field.TYPE_UINT32,
    "uint64": Field.TYPE_UINT64,
    "int64": Field.TYPE_INT64,
    "double": Field.TYPE_DOUBLE,
}
IMPORTED = {
    "KeyValue": ".opentelemetry.proto.common.v1.KeyValue",
    "ResourceSpans": ".opentelemetry.proto.trace.v1.ResourceSpans",
}

# Fields as `name:type`, where `*` marks a list. JSON does not use field numbers.
PARTIAL = "status:PartialStatus message:string"
MESSAGES = {
    "Trace": "resourceSpans:*ResourceSpans",
    # Version 1 keeps the name that the field had before OTLP 1.0.
    "TraceV1": "batches:*ResourceSpans",
    "TraceByIDResponse": f"trace:Trace metrics:TraceByIDMetrics {PARTIAL}",
    "TraceByIDMetrics": "inspectedBytes:uint64",
    "SearchResponse": "traces:*TraceSearchMetadata metrics:SearchMetrics",
    "TraceSearchMetadata": "traceID:string rootServiceName:string rootTraceName:string startTimeUnixNano:uint64 "
    "durationMs:uint32 spanSet:SpanSet spanSets:*SpanSet serviceStats:*TraceSearchMetadata.ServiceStatsEntry",
    "ServiceStats": "spanCount:uint32 errorCount:uint32",
    "SpanSet": "spans:*Span matched:uint32 attributes:*KeyValue",
    "Span": "spanID:string name:string startTimeUnixNano:uint64 durationNanos:uint64 attributes:*KeyValue",
    "SearchMetrics": "inspectedTraces:uint32 inspectedBytes:uint64 totalBlocks:uint32 completedJobs:uint32 "
    "totalJobs:uint32 totalBlockBytes:uint64 inspectedSpans:uint64",
    "SearchTagsResponse": "tagNames:*string metrics:MetadataMetrics",
    "SearchTagsV2Response": "scopes:*SearchTagsV2Scope metrics:MetadataMetrics",
    "SearchTagsV2Scope": "name:string tags:*string",
    "SearchTagValuesResponse": "tagValues:*string metrics:MetadataMetrics",
    "SearchTagValuesV2Response": "tagValues:*TagValue metrics:MetadataMetrics",
    "TagValue": "type:string value:string",
    "MetadataMetrics": "inspectedBytes:uint64 totalJobs:uint32 completedJobs:uint32 totalBlocks:uint32 "
    "totalBlockBytes:uint64",
    "QueryRangeResponse": f"series:*TimeSeries metrics:SearchMetrics {PARTIAL}",
    "TimeSeries": "labels:*KeyValue samples:*Sample exemplars:*Exemplar",
    "Sample": "timestampMs:int64 value:double",
    "Exemplar": "labels:*KeyValue value:double timestampMs:int64",
    "QueryInstantResponse": f"series:*InstantSeries metrics:SearchMetrics {PARTIAL}",
    "InstantSeries": "labels:*KeyValue value:double",
}


def add_fields(message: descriptor_pb2.DescriptorProto, fields: str) -> None:
    for number, declaration in enumerate(fields.split(), 1):
        name, kind = declaration.split(":")
        label = Field.LABEL_REPEATED if kind.startswith("*") else Field.LABEL_OPTIONAL
        field = message.field.add(name=name, number=number, label=label)
        kind = kind.removeprefix("*")
        if kind in SCALARS:
            field.type = SCALARS[kind]
        else:
            field.type = Field.TYPE_ENUM if kind == "PartialStatus" else Field.TYPE_MESSAGE
            field.type_name = IMPORTED.get(kind, f".tempopb.{kind}")


def build_classes() -> dict[str, Callable[[], Message]]:
    pool = descriptor_pool.DescriptorPool()
    file = descriptor_pb2.FileDescriptorProto(name="tempo.proto", package="tempopb", syntax="proto3")
    for module in (common_pb2, resource_pb2, trace_pb2):
        pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
        file.dependency.append(module.DESCRIPTOR.name)
    status = file.enum_type.add(name="PartialStatus")
    for number, name in enumerate(["COMPLETE", "PARTIAL"]):
        status.value.add(name=name, number=number)
    for name, fields in MESSAGES.items():
        message = file.message_type.add(name=name)
        add_fields(message, fields)
        if name == "TraceSearchMetadata":
            entry = message.nested_type.add(name="ServiceStatsEntry")
            entry.options.map_entry = True
            add_fields(entry, "key:string value:ServiceStats")
    pool.Add(file)
    return {name: message_factory.GetMessageClass(pool.FindMessageTypeByName(f"tempopb.{name}")) for name in MESSAGES}


CLASSES = build_classes()


def decode(message: str, text: str) -> Message:
    """Raises `json_format.ParseError` for an unknown field, or a value of the wrong type."""
    return json_format.Parse(text, CLASSES[message](), ignore_unknown_fields=False)
