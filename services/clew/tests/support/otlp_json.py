"""Writes spans in OTLP JSON, and sends them."""

import json
from typing import Any

from harness import Clew, Json, assert_ok, http

SCALARS = {str: "stringValue", bool: "boolValue", int: "intValue", float: "doubleValue"}


def any_value(value: Any) -> Json:
    if isinstance(value, dict):
        return {"kvlistValue": {"values": key_values(value)}}
    if isinstance(value, list):
        return {"arrayValue": {"values": [any_value(each) for each in value]}}
    return {SCALARS[type(value)]: value}


def key_values(attributes: Json) -> list[Json]:
    return [{"key": key, "value": any_value(value)} for key, value in attributes.items()]


def export_request(spans: list[Json], service: str = "shop", resource: Json | None = None) -> Json:
    attributes = key_values({"service.name": service, **(resource or {})})
    return {"resourceSpans": [{"resource": {"attributes": attributes}, "scopeSpans": [{"spans": spans}]}]}


def post(server: Clew, url: str, body: Json) -> Json:
    response = http("POST", url, json.dumps(body).encode(), {"Content-Type": "application/json", **server.headers})
    assert_ok(response, url)
    return response.json()


def send_spans(server: Clew, spans: list[Json], service: str = "shop", resource: Json | None = None) -> None:
    post(server, server.otlp_http, export_request(spans, service, resource))
