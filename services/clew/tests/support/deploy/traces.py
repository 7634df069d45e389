"""Sends traces of one span, and looks them up."""

import json
import time

from harness import http
from otlp_json import export_request


def send(url, trace_id, service="packaged"):
    """Sends a trace to the address of an OTLP receiver."""
    now = time.time_ns()
    span = {"traceId": trace_id, "spanId": "b000000000000001", "name": "POST /cart", "kind": 2,
            "startTimeUnixNano": str(now), "endTimeUnixNano": str(now + 1_000_000)}
    body = export_request([span], service)
    answer = http("POST", url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    assert answer.status == 200, answer


def missing(url, trace_ids):
    """Those that the API at the address does not find."""
    return [each for each in trace_ids if http("GET", f"{url}/api/traces/{each}").status != 200]
