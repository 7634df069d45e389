"""Backlogs and lost traffic, diagnosed with no parameter but the tenant, and the command's output for them."""

import json
import random
import time

import pytest

from harness import run_clew
from otlp_json import key_values, send_spans

SERVER, CLIENT, PRODUCER, CONSUMER = 2, 3, 4, 5
MINUTES = 30
FAULT_SECONDS = 480
PERIOD = 3


class Recording:
    """Half an hour of requests that ends now. Times are seconds since the fault began."""

    def __init__(self):
        self.onset = time.time() - FAULT_SECONDS
        self.random = random.Random(7)
        self.spans = {}

    def times(self):
        return range(FAULT_SECONDS - 60 * MINUTES, FAULT_SECONDS, PERIOD)

    def span(self, service, name, kind, start, seconds, parent=None, links=(), attributes=None):
        end = start + seconds * self.random.uniform(0.9, 1.0)
        span = {
            "traceId": parent["traceId"] if parent else self.random.randbytes(16).hex(),
            "spanId": self.random.randbytes(8).hex(),
            "parentSpanId": parent["spanId"] if parent else "",
            "name": name,
            "kind": kind,
            "startTimeUnixNano": str(int((self.onset + start) * 1e9)),
            "endTimeUnixNano": str(int((self.onset + end) * 1e9)),
            "attributes": key_values(attributes or {}),
            "links": [{"traceId": link["traceId"], "spanId": link["spanId"]} for link in links],
        }
        # What has not happened yet has no span.
        if end < FAULT_SECONDS:
            self.spans.setdefault(service, []).append(span)
        return span

    def add_queue(self, queue, consumer, lag, batch=0, key="messaging.destination.name"):
        """With `batch`, consumers link to that many producers. Otherwise they are children."""
        attributes, waiting = {"messaging.system": "kafka", key: queue}, []
        for at in self.times():
            root = self.span("web", f"POST /{queue}", SERVER, at, 0.02)
            waiting.append(self.span("web", f"{queue} publish", PRODUCER, at, 0.002, root, attributes=attributes))
            if len(waiting) >= batch:
                parent, links = (None, waiting) if batch else (waiting[0], [])
                self.span(consumer, "process", CONSUMER, at + 0.017 + lag(at), 0.01, parent, links, attributes)
                waiting = []

    def send(self, server, tenant):
        for service, spans in self.spans.items():
            send_spans(server.as_tenant(tenant), spans, service)


def growing(at):
    return max(at, 0) / 3


def diagnose(server, tenant, **parameters):
    return server.get_json("/api/diagnose", headers={"X-Scope-OrgID": tenant}, timeout=120, **parameters)


@pytest.fixture(scope="module")
def server(clew_of_module):
    return clew_of_module("multitenancy_enabled=true", "querier.leader_wait=25s")


@pytest.mark.parametrize(("batch", "key"), [
    (0, "messaging.destination.name"),
    (1, "messaging.destination.name"),
    (3, "messaging.destination"),
])
def test_a_backlog_is_found_beside_a_healthy_queue(server, batch, key):
    recording, tenant = Recording(), f"lag-{batch}"
    recording.add_queue("mails", "mailer", growing, batch, key)
    recording.add_queue("audits", "auditor", lambda at: 20, batch, key)
    recording.send(server, tenant)
    found = diagnose(server, tenant)
    assert found["verdict"].startswith("messages wait in queue mails for consumer mailer ("), found
    [cause] = found["causes"]
    assert (cause["kind"], cause["caller"], cause["operation"]) == ("queue", "web", "process")
    affected, series = found["affected"], found["series"]
    assert affected["figure"] == series["figure"] == "lag"
    assert affected["from"] < 4_000 and 90_000 < affected["to"] < 130_000, affected
    assert series["onset"] == cause["since"] and max(filter(None, series["values"])) > 90_000
    headers = {"X-Scope-OrgID": tenant}
    for example in (cause["examples"]["bad"], cause["examples"]["normal"]):
        query = f'{cause["query"]} && {{ span:id = "{example["span_id"]}" }}'
        assert len(server.found_ids(query, headers=headers)) == 1, example
    assert diagnose(server, tenant, about="errors")["causes"] == []
    assert diagnose(server, tenant, service="auditor")["causes"] == []


def test_one_backlog_is_found_among_many_queues_of_a_consumer(server):
    recording = Recording()
    for number in range(20):
        recording.add_queue(f"topic-{number}", f"worker-{number % 4}", growing if number == 13 else lambda at: 0, 1)
    recording.send(server, "many")
    found = diagnose(server, "many")
    assert [(cause["service"], cause["queue"]) for cause in found["causes"]] == [("worker-1", "topic-13")], found


@pytest.mark.parametrize("batch", [0, 1])
def test_a_clock_that_is_set_is_no_lag(server, batch):
    recording = Recording()
    recording.add_queue("mails", "mailer", lambda at: 1.2 if at > 0 else 0, batch)
    recording.send(server, f"skew-{batch}")
    found = diagnose(server, f"skew-{batch}")
    assert found["causes"] == [] and found["series"]["onset"] is None, found


@pytest.mark.parametrize("batch", [0, 1])
def test_a_consumer_that_stops_leaves_messages_waiting(server, batch):
    recording = Recording()
    recording.add_queue("mails", "mailer", lambda at: 3_600 if at > 0 else 0, batch)
    recording.send(server, f"stop-{batch}")
    found = diagnose(server, f"stop-{batch}")
    assert found["verdict"].startswith("messages wait in queue mails for consumer mailer, which has stopped"), found
    assert len(found["causes"]) == 1, found


def test_the_command_names_a_vanished_service_and_links_to_the_ui(server):
    recording = Recording()
    for at in recording.times():
        parent = recording.span("web", "GET /", SERVER, at, 0.05 if at < 0 else 0.03)
        for caller, service in [("web", "ads\x1b[2J"), ("ads\x1b[2J", "bids")] if at < 0 else []:
            call = recording.span(caller, "call", CLIENT, at, 0.02, parent)
            parent = recording.span(service, "serve", SERVER, at, 0.01, call)
    recording.send(server, "vanished")
    [cause] = diagnose(server, "vanished", about="traffic")["causes"]
    assert (cause["kind"], cause["to_per_minute"], cause["exclusive_share"]) == ("traffic", 0, 1)
    assert cause["from_per_minute"] == pytest.approx(60 / PERIOD, abs=1)
    done = run_clew("diagnose", "--url", server.url, "--tenant", "vanished")
    assert done.stdout.startswith(r"ads\u{1b}[2J is no longer called") and "\x1b" not in done.stdout, done
    assert f"{server.url}/#/diagnose?from=" in done.stdout and "/api/" not in done.stdout, done.stdout


def test_an_empty_tenant_gets_a_hint_and_no_dates_of_1970(server):
    found = diagnose(server, "empty")
    assert "1970" not in json.dumps(found) and "series" not in found
    done = run_clew("diagnose", "--url", server.url, "--tenant", "empty")
    assert done.stdout.startswith('The tenant "empty" has no spans') and "check the tenant" in done.stdout, done
