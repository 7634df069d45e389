"""Questions of one's own about the real shop. The expected values are counted from its recording."""

import collections
from collections.abc import Callable
from typing import Any

import pytest

from harness import Clew
from shop_pages import LEDGERS, send_recording

# isort: split
from replay import load_groups

RECORDING = "one-customer"


def texts(attributes: Any) -> dict[str, str]:
    return {each.key: each.value.string_value for each in attributes}


def test_who_was_hit_and_which_spans_were_slowest(server: Clew, use: Callable[..., Any]) -> None:
    spans = [(texts(owner.resource.attributes)["service.name"], span)
             for group in load_groups(RECORDING) for owner, _, span in group.spans]
    customers = {span.trace_id: found for _, span in spans if (found := texts(span.attributes).get("customer.id"))}
    slowest = sorted(spans, key=lambda each: each[1].start_time_unix_nano - each[1].end_time_unix_nano)
    of_orders = [span for service, span in slowest if service == "orders"]
    by_service = collections.Counter(service for service, _ in spans)
    shown = use("explore", server, window=send_recording(server, RECORDING))

    failed = LEDGERS[RECORDING].requests["orders"][1]
    assert shown["affected"] == [f"customer-7 {failed} 100%"]
    assert shown["affectedTraces"] == failed
    assert shown["counts"] == {
        "-service=frontend": len(spans) - by_service["frontend"],
        "(service=orders OR service=payments)": by_service["orders"] + by_service["payments"],
        "service:orders kind:server status=5xx": failed,
        "customer.id=customer-7 service=orders":
            sum(customers.get(span.trace_id) == "customer-7" for span in of_orders),
    }
    by_customer = collections.Counter(customers.get(span.trace_id, "(none)") for span in of_orders)
    assert {name: int(count) for name, count, _ in shown["groups"]} == by_customer
    assert [(row[2], row[4]) for row in shown["spans"]] == [
        (span.name, customers.get(span.trace_id, "")) for span in of_orders[:50]]

    statement = shown["statement"]
    expected = [(span.end_time_unix_nano - span.start_time_unix_nano) / 1e6 for _, span in slowest
                if statement["text"] in texts(span.attributes).values()][:50]
    assert expected and statement["millis"] == pytest.approx(expected, rel=0.01)
