"""The OpenAPI description is valid, and a running server behaves as it says."""

import json
import re
import time
from urllib.parse import urlencode

import openapi_spec_validator
import pytest
import yaml
from jsonschema import Draft202012Validator

from chart import ROOT
from cluster import wait_until
from harness import http, run_clew

TEXT = (ROOT / "docs" / "reference" / "openapi.yaml").read_text()
SPEC = yaml.safe_load(TEXT)
OPERATIONS = {
    operation["operationId"]: (method.upper(), path, item.get("parameters", []), operation)
    for path, item in SPEC["paths"].items()
    for method, operation in item.items()
    if method in ("get", "put", "post", "delete", "options")
}
PERMISSIONS = ["write", "read", "delete", "mute", "annotate", "monitor", "operate"]
FORM = "application/x-www-form-urlencoded"

NOW = int(time.time())
FAST, SLOW, UNKNOWN = f"{1:032x}", f"{600:032x}", "f" * 32
CALLS = "traces_spanmetrics_calls_total"
RANGE = {"start": NOW - 1800, "end": NOW}
INCIDENT = {"start": NOW - 420, "end": NOW}


def closed(node):
    """A copy whose objects allow only the described properties, so that an undescribed field fails a test."""
    if isinstance(node, list):
        return [closed(each) for each in node]
    if not isinstance(node, dict):
        return node
    copy = {key: closed(value) for key, value in node.items()}
    return {"additionalProperties": False, **copy} if "properties" in node else copy


COMPONENTS = closed(SPEC["components"])


def validate(value, schema):
    Draft202012Validator({**closed(schema), "components": COMPONENTS}).validate(value)


def resolve(node):
    if "$ref" not in node:
        return node
    kind, name = node["$ref"].split("/")[-2:]
    return SPEC["components"][kind][name]


def send(server, name, values=None, body=None, headers=None):
    """Sends the request of an operation. Its parameters and body must be as described."""
    method, path, shared, operation = OPERATIONS[name]
    base = server.otlp_http.removesuffix("/v1/traces") if "servers" in SPEC["paths"][path] else server.url
    values, headers = dict(values or {}), dict(headers or {})
    path = re.sub(r"\{(\w+)\}", lambda found: values.pop(found[1], "1"), path)
    content = operation.get("requestBody", {}).get("content", {})
    if FORM in content:
        assert set(values) <= set(content[FORM]["schema"]["properties"])
        return http(method, base + path, urlencode(values).encode(), {"Content-Type": FORM, **headers})
    assert set(values) <= {resolve(each)["name"] for each in [*shared, *operation.get("parameters", [])]}
    if body is not None:
        validate(body, content["application/json"]["schema"])
        body, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
    return http(method, f"{base}{path}?{urlencode(values)}", body, headers)


def check(server, name, values=None, body=None, headers=None, status=200):
    """Checks the status, content type and body of a response against the description. Returns its JSON."""
    answer = send(server, name, values, body, headers)
    assert answer.status == status, answer
    responses = OPERATIONS[name][3]["responses"]
    content = resolve(responses.get(str(status)) or responses["default"]).get("content")
    if content is None:
        assert answer.body == b""
        return None
    media_type = answer.headers.get_content_type()
    assert media_type in content, answer
    if media_type != "application/json":
        return None
    validate(answer.json(), content[media_type]["schema"])
    return answer.json()


def trace(number):
    """One of 600 requests in half an hour. In the last six minutes, they are slow and have another span."""
    start, is_slow = (NOW - 1830 + 3 * number) * 10**9, number > 480
    root = {
        "traceId": f"{number:032x}", "spanId": f"{1:016x}", "name": "POST /cart", "kind": 2,
        "startTimeUnixNano": str(start), "endTimeUnixNano": str(start + (900 if is_slow else 20 + number % 7) * 10**6),
        "attributes": [
            {"key": "pod", "value": {"stringValue": "new" if is_slow else "old"}},
            {"key": "sizes", "value": {"arrayValue": {"values": [{"intValue": "1"}, {"doubleValue": 0.5}]}}},
        ],
        "events": [{"name": "retry", "timeUnixNano": str(start)}],
        "links": [{"traceId": UNKNOWN, "spanId": f"{9:016x}"}],
        "status": {"code": 2, "message": "timeout"} if is_slow and number % 2 else {},
    }
    child = {**root, "spanId": f"{2:016x}", "parentSpanId": root["spanId"], "name": "lock", "kind": 1}
    return [root, child] if is_slow else [root]


def export(spans):
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]}
    return {"resourceSpans": [{"resource": resource, "scopeSpans": [{"scope": {"name": "test"}, "spans": spans}]}]}


@pytest.fixture(scope="module")
def server(start):
    server = start()
    check(server, "exportTraces", body=export([span for number in range(1, 601) for span in trace(number)]))
    check(server, "flush", status=204)
    check(server, "putSlo", {"name": "orders"}, {"service": "shop", "target": 99.9, "requests_min": 1})
    check(server, "putSlo", {"name": "pods"}, {"service": "shop", "filter": '{ span.pod = "new" }', "target": 99})
    return server


def test_the_description_is_valid():
    openapi_spec_validator.validate(SPEC)
    for name, (_, _, _, operation) in OPERATIONS.items():
        assert operation["x-permission"] in [*PERMISSIONS, "authenticated", "none"], name
    for kind, name in re.findall(r"#/components/(\w+)/(\w+)", TEXT):
        assert name in SPEC["components"][kind]


# An operation, its parameters, and a field of the response that must not be empty.
READS = [
    ("getTraceV1", {"id": SLOW}, "batches"),
    ("getTrace", {"id": SLOW}, "trace"),
    ("getTrace", {"id": SLOW, "q": '{ name = "lock" }'}, "status"),
    ("getTraceOutline", {"id": SLOW, "limit": 1}, "spans"),
    ("search", {"q": "{ status = error } | by(span.pod) | select(name)", "explain": "true", **RANGE}, "traces"),
    ("listTagNamesV1", {}, "tagNames"),
    ("listTagNames", {"scope": "span"}, "scopes"),
    ("listTagValuesV1", {"tag": "pod"}, "tagValues"),
    ("listTagValues", {"tag": "span.pod"}, "tagValues"),
    ("queryMetricsRange", {"q": "{} | rate() by (span.pod)", "step": "5m", "explain": "true", **RANGE}, "series"),
    ("queryMetricsInstant", {"q": "{} | quantile_over_time(duration, 0.9)", **RANGE}, "series"),
    ("listChanges", RANGE, "step_seconds"),
    ("diagnose", {"about": "latency", **INCIDENT}, "causes"),
    ("diagnose", {"about": "errors", **INCIDENT}, "causes"),
    ("listErrors", {"limit": 5, **INCIDENT}, "groups"),
    ("listSlos", {}, "slos"),
    ("previewSlo", {"service": "shop", "target": 99}, "total"),
    ("getUsage", RANGE, "stored"),
    ("getSamplingForecast", {"target_percent": 50, **RANGE}, "stages"),
    ("getSlo", {"name": "orders"}, "target"),
    ("previewAlertRule", {"query": "{} | count_over_time() by (span.pod) > 0"}, "periods"),
    ("checkRelease", {"service": "shop", "version": "2"}, "reason"),
    ("getBuildInfo", {}, "version"),
    ("getStatus", {}, "roles"),
    ("getClusterStatus", {}, "shards"),
    ("getClusterHealth", {}, "verdict"),
    ("listTenants", {}, 0),
    ("promRules", {}, "data"),
    ("promAlerts", {}, "data"),
    ("promBuildInfo", {}, "data"),
    *((name + variant, values, "data") for variant in ("", "Form") for name, values in [
        ("promQuery", {"query": CALLS, "time": NOW}),
        ("promQuery", {"query": "1"}),
        ("promQueryRange", {"query": f"rate({CALLS}[5m])", "step": "5m", **RANGE}),
        ("promExemplars", {"query": "traces_spanmetrics_latency_bucket", **RANGE}),
        ("promSeries", {"match[]": CALLS, "limit": 1, **RANGE}),
        ("promLabels", RANGE),
        ("promLabelValues", {"name": "service", **RANGE}),
        ("promFormatQuery", {"query": "1+1"}),
        ("promMetadata", {}),
    ]),
]


@pytest.mark.parametrize(("name", "values", "field"), READS, ids=[each[0] for each in READS])
def test_json_responses_match_their_schemas(server, name, values, field):
    assert check(server, name, values)[field]


@pytest.mark.parametrize("name", ["echo", "getReadiness", "getProcessMetrics", "getVersion", "getConfig",
                                  "getServices", "getUi", "preflightExport", "preflightExportLogs"])
def test_other_responses_have_their_content_types(server, name):
    check(server, name)


def test_the_server_serves_the_description(server):
    check(server, "getOpenApi")
    assert send(server, "getOpenApi").text == TEXT


def test_other_encodings_are_described(server):
    for name, accept in [("search", "application/protobuf"), ("search", "text/event-stream"),
                         ("getTrace", "application/protobuf"), ("getClusterStatus", "text/html")]:
        assert check(server, name, headers={"Accept": accept}) is None


def test_differences_of_traces_match_their_schema(server):
    for base, compare, field in [(FAST, SLOW, "added"), (SLOW, FAST, "removed")]:
        patch = check(server, "diffTraces", body={"base": {"traceId": base}, "compare": {"traceId": compare}})
        assert patch[field] and patch["modified"]


def test_incidents_match_their_schemas(server):
    values = {"id": wait_until(lambda: check(server, "listIncidents")["incidents"], "an incident")[0]["id"]}
    rule = check(server, "addMute", body={"filter": {"incident": values["id"]}, "duration": "1h"})
    assert check(server, "listMutes")["mutes"] == [rule] == [check(server, "getIncident", values)["mute"]]
    check(server, "deleteMute", {"id": rule["id"]}, status=204)
    check(server, "acceptIncident", values, status=204)
    assert check(server, "getIncident", values)["end"]
    check(server, "getIncident", {**values, "format": "markdown"})


def test_receivers_and_recurring_rules_match_their_schemas(start):
    server = start("querier.incidents.receivers=[{name: a, slack_url_file: /missing, owners: [b]}]")
    assert check(server, "listReceivers")["warnings"]
    assert check(server, "testReceivers", body={"name": "a"})["results"][0]["reason"]
    check(server, "testReceivers", body={"name": "b"}, status=404)
    recurrence = {"start_time": "22:00", "end_time": "02:00", "weekdays": ["friday"], "time_zone": "Europe/Berlin"}
    rule = check(server, "addMute", body={"filter": {"service": "a"}, "duration": "7d", "recurrence": recurrence})
    assert rule["warnings"] and rule["recurrence"] == recurrence


def test_documents_match_their_schemas(server):
    name = {"name": "a"}
    documents = {"AlertRule": {"query": "{} | count_over_time() by (span.pod) > 0", "window": "1h", "for": "20m"},
                 "Board": {"since": "6h", "panels": [{"title": "All", "query": "{}"}]},
                 "FailureRule": {"filter": '{ span.pod = "none" }', "status": "ok"},
                 "Marker": {"text": "Version 2", "time": "now-5m"}}
    for kind, body in documents.items():
        assert check(server, f"put{kind}", {**name, "author": "ci"}, body) == check(server, f"get{kind}", name)
    assert len(check(server, "listDocuments", name)["documents"]) == len(documents)
    assert check(server, "listAlertRules")["rules"][0]["alerts"]
    assert check(server, "promAlerts")["data"]["alerts"]
    assert check(server, "listMarkers", RANGE | {"end": int(time.time())})["markers"]
    for kind in documents:
        check(server, f"delete{kind}", name)


def test_errors_are_described(server):
    check(server, "search", {"q": "{"}, status=400)
    check(server, "getTraceV1", {"id": UNKNOWN}, status=404)
    check(server, "getSlo", {"name": "unknown"}, status=404)
    check(server, "getUiFile", {"file": "app.js"}, status=404)
    check(server, "promQuery", {"query": "("}, status=400)
    check(server, "createDeletion", {"series": "lock"}, status=409)
    check(server, "exportTraces", headers={"Content-Type": "text/csv"}, status=415)
    invalid = {**trace(1)[0], "traceId": "0" * 32}
    assert check(server, "exportTraces", body=export([*trace(1), invalid]))["partialSuccess"]
    logs = {"resourceLogs": [{"scopeLogs": [{"logRecords": [{"traceId": "ab"}]}]}]}
    assert check(server, "exportLogs", body=logs)["partialSuccess"]


def test_changes_match_their_schemas(start):
    server = start()
    check(server, "exportTraces", body=export(trace(1) + trace(600)))
    assert check(server, "importFile", {"shift_to_now": "false"}, [export(trace(1)), {"a": 1}])["skipped"]
    check(server, "putSlo", {"name": "orders"}, {"service": "shop", "target": 0.99})
    check(server, "deleteSlo", {"name": "orders"})
    check(server, "putSamplingRules", body={"rules": ["keep some after 6h"], "bytes_per_day": "1GiB"})
    check(server, "getSamplingRules")
    assert check(server, "trySamplingRules", body={"rules": ["keep none after 6h"]})["current"]["bytes_per_day"]
    check(server, "deleteSamplingRules")
    assert check(server, "createDeletion", {"series": "lock", "withTraces": "true", "dryRun": "true"})["series"]
    assert check(server, "createDeletion", {"traceID": FAST})["deletions"]
    assert check(server, "listDeletions")["deletions"]
    check(server, "deleteTenant", {"name": "single-tenant"})


def test_operations_need_the_described_permissions(start, tmp_path):
    file, headers = tmp_path / "access.yaml", {}
    for permission in PERMISSIONS:
        made = run_clew("token", "new", permission, "--rights", permission, "--file", str(file))
        assert made.returncode == 0, made.stderr
        headers[permission] = {"Authorization": f"Bearer {made.stdout.strip()}"}
    server = start(f"access.file={file}")
    accepted = {"none": PERMISSIONS, "authenticated": PERMISSIONS, "monitor": ["monitor", "operate"],
                "mute": ["mute", "operate"], "annotate": ["annotate", "operate"]}
    wrong = []
    for name, (_, _, _, operation) in OPERATIONS.items():
        needed = operation["x-permission"]
        allowed = [each for each in PERMISSIONS if send(server, name, headers=headers[each]).status not in (401, 403)]
        is_open = send(server, name).status != 401
        if allowed != accepted.get(needed, [needed]) or is_open != (needed == "none"):
            wrong.append((name, needed, allowed, is_open))
    assert wrong == []
