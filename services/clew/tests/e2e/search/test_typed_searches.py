"""What people type finds what they expect, and logs read as they were written, before and after a flush."""

import json
from collections.abc import Callable

import pytest

from assistant import Assistant
from harness import Clew, Json, assert_ok, run_clew
from logged_traces import RANGE, record, send, span
from otlp_json import key_values, post, send_spans
from search_box import translate

DECLINED, PROXIED, CONSUMED, ORDERED = 1, 2, 3, 4
SEARCHES = {
    "level=error": {DECLINED}, "level=WARNING": {PROXIED}, "level>=warn": {DECLINED, PROXIED},
    "OrderId=8123": {DECLINED}, "8123": {DECLINED}, "Order 8123 was declined": {DECLINED},
    "OrderId=8123 service: shop": {DECLINED}, "status>=500": {PROXIED}, "@http.status_code:[500 TO 599]": {PROXIED},
    'ids=["r-77"]': {PROXIED}, "_exists_:ids": {PROXIED}, "operation IN (consume, nothing)": {CONSUMED},
    "Declin*": {DECLINED}, '{ name = "consume" } > { name = "handle" }': {CONSUMED},
    '{ name = "handle" } << { name = "consume" }': {CONSUMED}, '{ name = "consume" } !>> { name = "handle" }': set(),
}


def send_all(server: Clew) -> None:
    unnumbered = {"severityNumber": 0, "severityText": "dpanic", "attributes": key_values({"OrderId": 8123})}
    send(server, span(DECLINED), record(DECLINED, 1, 5, "INFO", "Order {OrderId} was declined") | unnumbered,
         span(PROXIED, attributes=key_values({"http.status_code": "503", "ids": ["r-77"]})),
         record(PROXIED, 1, 5, "WARN", "slow"), span(CONSUMED, 2, name="consume"),
         span(CONSUMED, 3, name="handle", parentSpanId=f"{2:016x}"), span(ORDERED), span(ORDERED, 2))
    steps = [record(ORDERED, 1 + step % 2, 7, "INFO", f"step {step}") for step in range(12)]
    # The last request is a retry.
    for batch in (steps[:8], steps[8:], steps[:8]):
        send(server, *batch)
    send_spans(server, [span(9)], "billing", {"deployment.environment": "production"})


@pytest.fixture(scope="module", params=["head", "block"])
def stored(clew_of_module: Callable[..., Clew], request: pytest.FixtureRequest) -> Clew:
    server = clew_of_module()
    send_all(server)
    if request.param == "block":
        server.flush()
    return server


def command(server: Clew, *arguments: str) -> str:
    done = run_clew(*arguments, "--url", server.url)
    return done.stdout + done.stderr


def call(server: Clew, tool: str, **arguments: object) -> Json:
    return Assistant(server, {}, prefix="").call(tool, **arguments)


def test_searches_find_what_was_meant(stored: Clew) -> None:
    for text, expected in SEARCHES.items():
        answer = stored.get("/api/search", q=translate(stored, text), **RANGE)
        assert_ok(answer, text)
        assert {int(trace["traceID"], 16) for trace in answer.json()["traces"]} == expected, text


def test_a_group_has_the_attribute_that_its_key_finds(stored: Clew) -> None:
    assert "production" in command(stored, "metrics", "| count_over_time() by (env)")
    assert "8123" in json.dumps(call(stored, "metrics", query="| count_over_time() by (OrderId)")["series"])


def test_an_empty_result_suggests_names(stored: Clew) -> None:
    for text, meant in [("order_id=8123", "OrderId"), ("service=biling", "billing"), ("env=prod", "production")]:
        printed = command(stored, "search", text)
        assert "searched for {" in printed and meant in printed, printed
        assert meant in json.dumps(call(stored, "search_traces", query=text)["notes"])


def test_records_are_shown_in_order_and_with_their_values(stored: Clew) -> None:
    assert "Order 8123 was declined" in command(stored, "trace", f"{DECLINED:032x}")
    logs = stored.get(f"/api/v2/traces/{ORDERED:032x}/outline", logs="true").json()["logs"]["records"]
    assert [log["message"] for log in logs] == [f"step {step}" for step in range(12)]


def test_an_environment_is_one_group_whichever_attribute_names_it(server: Clew) -> None:
    old, new = "deployment.environment", "deployment.environment.name"
    resources = [{old: "production"}, {new: "production"}, {old: "prod", new: "production"}, {old: "staging"}, {}]
    for trace, attributes in enumerate(resources, 1):
        resource = {"attributes": key_values({"service.name": f"service-{trace}", **attributes})}
        spans = {"resource": resource, "scopeSpans": [{"spans": [span(trace)]}]}
        post(server, server.otlp_http, {"resourceSpans": [spans]})

    def counts(text: str) -> dict[str, float]:
        query = server.get("/api/search/translate", q=text, **RANGE).json()["query"]
        series = server.get("/api/metrics/query", q=query, **RANGE).json()["series"]
        assert all([label["key"] for label in each["labels"]] == [f"resource.{new}"] for each in series), series
        return {each["labels"][0]["value"]["stringValue"]: each["value"] for each in series}

    for _ in ("head", "block"):
        for condition in ("", "duration>1ms "):
            assert counts(f"{condition}| count_over_time() by (env)") == {"production": 3, "staging": 1, "nil": 1}
        assert counts("| count_over_time() by (env) | topk(1)") == {"production": 3}
        server.flush()
