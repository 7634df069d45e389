"""Sends the log records of numbered traces, and reads them back."""

from typing import Any

from harness import Clew
from log_records import record, send


def trace_id(trace: int) -> str:
    return f"{trace:032x}"


def log(server: Clew, trace: int, *texts: str) -> None:
    """Texts in capitals are errors."""
    records = [record(text, traceId=trace_id(trace), severityNumber=17 if text.isupper() else 9) for text in texts]
    response = send(server, *records)
    assert response.status == 200, response


def only_span(server: Clew, trace: int) -> dict[str, Any]:
    response = server.get(f"/api/traces/{trace_id(trace)}")
    if response.status == 404:
        return {}
    [batch] = response.json()["batches"]
    [span] = batch["scopeSpans"][0]["spans"]
    return span


def shown(server: Clew, trace: int) -> list[str]:
    pairs = [pair for event in only_span(server, trace).get("events", []) for pair in event["attributes"]]
    return sorted(pair["value"]["stringValue"] for pair in pairs if pair["key"] == "message")
