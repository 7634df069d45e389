"""OTLP logs on their way in: encodings, the mapping to events, rejections, limits, and the switch."""

import gzip
import json
import socket
import time

import grpc
import pytest
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2, logs_service_pb2_grpc

from cluster import wait_until
from harness import run_clew
from log_records import SPAN, TRACE, post, record, send
from released_data import unpack
from trace_files import attributes

MIB = 1 << 20


def events(server):
    """Sends the span, and returns its events."""
    now = time.time_ns()
    span = {"traceId": TRACE, "spanId": SPAN, "name": "pay", "startTimeUnixNano": now, "endTimeUnixNano": now + 1}
    assert post(server, "traces", {"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).status == 200
    [batch] = server.get(f"/api/traces/{TRACE}").json()["batches"]
    [span] = batch["scopeSpans"][0]["spans"]
    return [event | {pair["key"]: next(iter(pair["value"].values())) for pair in event.pop("attributes")}
            for event in span.get("events", [])]


def messages(server):
    return sorted(event["message"] for event in events(server))


def protobuf(*texts):
    records = [{"trace_id": bytes.fromhex(TRACE), "span_id": bytes.fromhex(SPAN), "body": {"string_value": text}}
               for text in texts]
    scope = {"scope": {"name": "shop"}, "log_records": [*records, {}]}
    return logs_service_pb2.ExportLogsServiceRequest(resource_logs=[{"scope_logs": [scope]}])


def test_a_retry_counts_once_in_any_protocol(server):
    assert send(server, record("all"), record("json")).json() == {}
    body = gzip.compress(protobuf("all", "http").SerializeToString())
    assert post(server, "logs", body, **{"Content-Encoding": "gzip"}).status == 200
    with grpc.insecure_channel(server.otlp_grpc) as channel:
        metadata = [(name.lower(), value) for name, value in server.headers.items()]
        response = logs_service_pb2_grpc.LogsServiceStub(channel).Export(protobuf("grpc", "all"), metadata=metadata)
    assert not response.HasField("partial_success"), "the record without a trace ID is filtered out"
    assert messages(server) == ["all", "grpc", "http", "json"]


def test_equal_lines_stay_unless_they_have_one_id(server):
    now = time.time_ns()
    again = record("again", timeUnixNano=now)
    for attempt in range(2):
        once = record("once", timeUnixNano=now + attempt, attributes=attributes(log_record_uid="01H"))
        assert send(server, again, again, once, once).status == 200
    assert messages(server) == ["again", "again", "once"]


def test_fields_become_attributes_without_replacing_any(server):
    now = time.time_ns()
    send(server,
         record("declined", timeUnixNano=now, severityText="Warning", attributes=attributes(level="gold")),
         record("boom", observedTimeUnixNano=now + 1, severityNumber="SEVERITY_NUMBER_ERROR2",
                attributes=attributes(exception_type="TypeError")),
         record("asked", timeUnixNano=now + 2, eventName="gen_ai.choice", severityText="audit"))
    warning, error, named = events(server)
    assert warning == {"timeUnixNano": str(now), "name": "log", "message": "declined", "level": "WARN",
                       "log.severity_number": "13", "log.severity_text": "Warning", "log.logger": "shop",
                       "log.attribute.level": "gold"}
    assert (error["name"], error["level"], error["timeUnixNano"]) == ("exception", "ERROR", str(now + 1))
    assert (named["name"], named["level"], named["log.severity_number"]) == ("gen_ai.choice", "audit", "0")


def test_bad_records_are_rejected_alone_with_their_cause(server):
    partial = send(server, record("kept"), record("a", traceId=""), record("b", traceId="0" * 32),
                   record("c", traceId="?"), record("d", spanId="?")).json()["partialSuccess"]
    assert partial["rejectedLogRecords"] == "2"
    for cause in ["invalid_trace_id", "invalid_span_id"]:
        assert cause in partial["errorMessage"]
    assert post(server, "logs", protobuf("caf#").SerializeToString().replace(b"f#", b"f\xe9")).status == 200
    assert messages(server) == ["caf\ufffd", "kept"]


def test_bad_requests_are_refused(server):
    misdirected = post(server, "logs", {"resourceSpans": []})
    assert misdirected.status == 400 and "/v1/traces" in misdirected.text
    assert post(server, "logs", protobuf("cut").SerializeToString()[:-1]).status == 400
    assert "OTEL_METRICS_EXPORTER=none" in post(server, "metrics", {}).text


def test_a_long_logger_name_is_not_copied_into_every_record(server):
    request = protobuf(*map(str, range(500)))
    request.resource_logs[0].scope_logs[0].scope.name = "€" * MIB
    assert post(server, "logs", request.SerializeToString()).status == 200
    assert [event["log.logger"] for event in events(server)] == ["€" * 85] * 500


def test_filtered_records_are_a_success_and_count_in_usage(clew):
    server = clew("distributor.logs.severity_min=INFO")
    records = [record("started", traceId=""), record("chatter", severityText="debug")]
    resource = {"attributes": attributes(**{"service.name": "idle"})}
    request = {"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": records}]}]}
    for _ in range(3):
        response = post(server, "logs", request)
        assert (response.status, response.json()) == (200, {})
    assert server.metric("clew_distributor_log_records_rejected_total") == 6
    assert server.log_text().count("dropping log records") == 2
    assert events(server) == []
    for _ in ("in the head", "in a block"):
        usage = server.get("/api/usage", end=int(time.time()) + 60).json()
        by_service = {row["service"]: row["filtered_logs"] for row in usage["services"] if row["filtered_logs"]}
        assert (usage["filtered_logs"], usage["logs"], by_service) == (6, 0, {"idle": 6})
        server.flush()


def test_redaction_and_the_minimum_severity_apply(clew):
    server = clew("distributor.redaction.rules=drop nickname,mask /card-[0-9]+/", "distributor.logs.severity_min=INFO")
    nested = {"kvlistValue": {"values": attributes(nickname="hunter2", user="ada")}}
    response = send(server, record("card-1234 declined", severityNumber=9, attributes=attributes(nickname="hunter2")),
                    record("", body=nested), record("chatter", severityText="debug"))
    assert response.json() == {} and response.headers["X-Clew-Filtered-Log-Records"] == "1"
    stored = json.dumps(events(server))
    assert [text for text in ["*** declined", "ada", "hunter2", "chatter"] if text in stored] == ["*** declined", "ada"]
    assert server.metric("clew_distributor_log_records_received_total") == 3
    assert server.metric("clew_distributor_spans_received_total") == 1


def test_a_flood_of_logs_costs_no_span(clew):
    server = clew("distributor.tenant_rate_bytes=1", "distributor.tenant_burst_bytes=1000",
                  "distributor.logs.tenant_rate_bytes=1", "distributor.logs.tenant_burst_bytes=1000",
                  "distributor.requests_in_flight_max=1")
    assert send(server, record("x" * 2000)).status == 200
    refused = send(server, record("more"))
    assert refused.status == 429 and refused.headers["Retry-After"] and "log bytes" in refused.text
    with socket.create_connection((server.host, server.otlp_http_port)) as upload:
        upload.sendall(b"POST /v1/logs HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                       b"Content-Length: 100\r\n\r\n{")
        wait_until(lambda: server.metric("clew_distributor_log_inflight_bytes") > 0, "the upload")
        assert messages(server) == ["x" * 2000]
    assert server.metric("clew_distributor_requests_refused_total") == 0


@pytest.mark.own_server
def test_a_new_cluster_keeps_accepting_logs_after_a_crash(server):
    assert send(server, record("before")).status == 200
    server.kill9()
    server.start()
    assert send(server, record("after")).status == 200
    assert messages(server) == ["after", "before"]


def test_an_upgraded_cluster_waits_for_its_operator(clew):
    server = clew(run=False)
    # Release 0.2.0 refused logs.
    unpack("d964a46", "one", server.dir)
    server.start()
    refused = send(server, record("unasked"))
    assert refused.status == 404 and "distributor.logs.enabled" in refused.json()["message"]
    server.stop()
    server.start(env={"CLEW_DISTRIBUTOR_LOGS_ENABLED": "on"})
    assert send(server, record("wanted")).status == 200
    assert messages(server) == ["wanted"]


@pytest.mark.parametrize("key", ["enabled", "severity_min"])
def test_wrong_settings_are_named(key):
    done = run_clew("config", "--set", f"distributor.logs.{key}=loud")
    assert done.returncode != 0 and f"distributor.logs.{key}" in done.stderr
