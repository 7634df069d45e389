"""From the home page to the guilty span: the diagnose and errors pages in a real browser."""

import time

import pytest

from demo_data import load_demo
from ledger import SECOND, Ledger, attribute, request, span
from watched_service import wait_judged


@pytest.fixture(scope="module")
def demo(clew_of_module):
    server = clew_of_module()
    load_demo(server)
    return server


@pytest.mark.long
def test_each_incident_of_the_demo_leads_to_the_guilty_span(demo, use):
    guilty = {
        "catalog": 'resource.service.version = "2.3.0" && duration > 100ms',
        "payments": 'event.exception.type = "java.lang.NullPointerException"',
        "notifications": "kind = consumer && traceDuration > 5s",
    }
    wait_judged(demo)
    reached = use("incidents", demo, services=list(guilty))
    for service, condition in guilty.items():
        found = reached[service]
        assert found["clicks"] <= 3
        query = (f'{{ trace:id = "{found["traceId"]}" && span:id = "{found["spanId"]}" '
                 f'&& resource.service.name = "{service}" && {condition} }}')
        assert demo.search(query)["traces"], query


def test_a_new_error_and_a_release_are_on_the_home_page(demo, use):
    use("new_error", demo)


def test_long_and_hostile_errors_stay_in_their_place(server, use):
    ledger, now = Ledger(server), time.time_ns()
    name = '<img src=x onerror="harmed=1">' + "W" * 200
    spans = []
    for number in range(600):
        fails = number < 100 and number % 2 == 0
        each = span(ledger.random.randbytes(16), ledger.random.randbytes(8), name=name,
                    start=now - (60 + number * 5) * SECOND, status=2 if fails else 0)
        if fails:
            each.events.add(name="exception", time_unix_nano=each.start_time_unix_nano, attributes=[
                attribute("exception.type", "com.example." + "Long" * 50 + "Exception"),
                attribute("exception.message", name * 10)])
        spans.append(each)
    assert ledger.send(request(spans, name, service__version="v" * 200))
    use("hostile", server)
