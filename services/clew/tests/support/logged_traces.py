"""Spans with log records, in OTLP JSON."""

import time
from typing import Any

from harness import Clew, Json
from otlp_json import any_value, key_values, post, send_spans

START = int(time.time()) - 900
RANGE = {"start": START - 60, "end": START + 600}
SEVERITIES = {"INFO": 9, "WARN": 13, "ERROR": 17}


def nanos(trace: int, millis: int) -> int:
    return (START + trace) * 10**9 + millis * 10**6


def span(trace: int, number: int = 1, **fields: Any) -> Json:
    return {"traceId": f"{trace:032x}", "spanId": f"{number:016x}", "name": f"op{number}",
            "parentSpanId": f"{1:016x}" if number > 1 else "", "startTimeUnixNano": nanos(trace, number),
            "endTimeUnixNano": nanos(trace, 100), **fields}


def record(trace: int, number: int, millis: int, level: str, body: Any, **fields: Any) -> Json:
    return {"traceId": f"{trace:032x}", "spanId": f"{number:016x}", "timeUnixNano": nanos(trace, millis),
            "severityNumber": SEVERITIES[level], "body": any_value(body), **fields}


def send(server: Clew, *items: Json) -> None:
    if records := [item for item in items if "body" in item]:
        resource = {"attributes": key_values({"service.name": "shop"})}
        logs = {"resource": resource, "scopeLogs": [{"logRecords": records}]}
        post(server, server.otlp_http.replace("traces", "logs"), {"resourceLogs": [logs]})
    if spans := [item for item in items if "body" not in item]:
        send_spans(server, spans)


def send_failure(server: Clew) -> str:
    exception = key_values({"exception.type": "Declined", "exception.message": "no funds"})
    own = {"name": "exception", "timeUnixNano": nanos(1, 31), "attributes": exception}
    send(server, record(1, 2, 30, "ERROR", "charge failed", attributes=exception),
         record(1, 1, 10, "INFO", {"cart": 7}),
         record(1, 9, 20, "WARN", "slow \x1b[2J"), span(1), span(1, 2, events=[own]))
    return f"{1:032x}"
