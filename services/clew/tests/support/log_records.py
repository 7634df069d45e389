"""Sends log records in OTLP JSON."""

import json

from harness import http

TRACE, SPAN = "ab" * 16, "cd" * 8


def post(server, signal, body, **headers):
    is_binary = isinstance(body, bytes)
    headers |= server.headers | {"Content-Type": "application/x-protobuf" if is_binary else "application/json"}
    url = server.otlp_http.replace("traces", signal)
    return http("POST", url, body if is_binary else json.dumps(body).encode(), headers)


def record(text, **fields):
    return {"traceId": TRACE, "spanId": SPAN, "body": {"stringValue": text}} | fields


def send(server, *records):
    return post(server, "logs", {"resourceLogs": [{"scopeLogs": [{"scope": {"name": "shop"}, "logRecords": records}]}]})
