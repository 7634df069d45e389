"""Spans and settings for tests of pinned traces."""

import time

from harness import Clew
from log_records import SPAN, post
from stored_logs import trace_id

QUOTA = "querier.incidents.pinned_bytes_max=100000"


def send_span(tenant: Clew, trace: int, name: str = "pay", message: str = "") -> None:
    now = time.time_ns()
    span = {"traceId": trace_id(trace), "spanId": SPAN, "name": name, "status": {"message": message},
            "startTimeUnixNano": now, "endTimeUnixNano": now + 1}
    assert post(tenant, "traces", {"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).status == 200
