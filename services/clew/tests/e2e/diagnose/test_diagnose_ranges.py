"""Diagnoses of long faults and long ranges, in scopes, with weights and with log records."""

import datetime
import random
import time
from collections.abc import Callable
from typing import Any

from harness import Json
from otlp_json import key_values, post, send_spans

HOUR = 60


class Requests:
    """Requests to the service `api`. Minutes count backwards from `end`."""

    def __init__(self, server: Any) -> None:
        self.server, self.random, self.end = server, random.Random(1), int(time.time()) // 60 * 60 - 60

    def send(self, minutes: int, fails: Callable[[int, int], bool], resource: dict[str, str] | None = None,
             success_state: str = "") -> list[Json]:
        """Six requests a minute."""
        spans = [{
            "traceId": self.random.randbytes(16).hex(), "spanId": self.random.randbytes(8).hex(),
            "name": "POST /pay", "kind": 2, "status": {"code": 2 if fails(ago, number) else 0},
            "traceState": "" if fails(ago, number) else success_state,
            "startTimeUnixNano": (start := (self.end - 60 * ago + 1 + number) * 10**9),
            "endTimeUnixNano": start + 10**7,
        } for ago in range(1, minutes + 1) for number in range(6)]
        send_spans(self.server, spans, "api", resource)
        return spans

    def diagnose(self, minutes: int = HOUR, **parameters: str) -> Json:
        return self.server.get_json("/api/diagnose", start=self.end - 60 * minutes, end=self.end, **parameters)

    def minutes_ago(self, text: str) -> float:
        return (self.end - datetime.datetime.fromisoformat(text).timestamp()) / 60


def half_since(onset: int) -> Callable[[int, int], bool]:
    return lambda ago, number: ago <= onset and number % 2 == 0


def test_the_onset_of_lasting_failures_does_not_drift(server: Any) -> None:
    requests = Requests(server)
    requests.send(7 * HOUR, half_since(317))
    for minutes in (15, HOUR, 255, 300):
        found = requests.diagnose(minutes)
        (cause,) = found["causes"]
        assert (requests.minutes_ago(cause["since"]), cause["affected"]["failed"]) == (317, 3 * 317), minutes
        assert ", since " in found["verdict"] and set(cause["examples"]) == {"bad", "normal"}


def test_failures_without_a_healthy_time_are_not_called_fine(server: Any) -> None:
    requests = Requests(server)
    requests.send(3 * HOUR, half_since(3 * HOUR))
    assert requests.diagnose()["verdict"] == "50 % of the calls to api fail, and no earlier time was healthy"


def test_two_weeks_are_diagnosed_in_longer_steps(server: Any) -> None:
    requests = Requests(server)
    requests.send(12 * HOUR, lambda ago, number: ago <= 5 or 400 < ago <= 430)
    now, earlier = requests.diagnose(14 * 24 * HOUR)["causes"]
    assert requests.minutes_ago(now["since"]) == 5 and "ended" not in now
    assert 430 <= requests.minutes_ago(earlier["since"]) < 435 and earlier["ended"]
    assert earlier["series"]["step_seconds"] > 60


def test_namespaces_and_environments_are_never_mixed(server: Any) -> None:
    requests = Requests(server)
    for namespace, environment, onset in [("shop", "production", 0), ("billing", "production", 8),
                                          ("shop", "staging", 15)]:
        resource = {"service.namespace": namespace, "deployment.environment.name": environment}
        requests.send(30, half_since(onset), resource)
    found = requests.diagnose()
    assert {(each["namespace"], each["environment"], each["affected"]["failed"]) for each in found["causes"]} == {
        ("billing", "production", 24), ("shop", "staging", 45)}
    assert found["verdict"].count("/api fails") == 1 and f"(in {found['environment']})" in found["verdict"]
    for cause in found["causes"]:
        assert len(server.found_ids(cause["query"], limit=500)) == cause["affected"]["failed"]
    for narrowed in ({}, {"service": "api"}, {"q": "{ kind = server }"}):
        assert requests.diagnose(environment="production", namespace="shop", **narrowed)["causes"] == []
        (cause,) = requests.diagnose(environment="staging", **narrowed)["causes"]
        assert cause["environment"] == "staging"
    assert "api" in requests.diagnose(service="apj")["suggestion"]


def test_successes_that_were_sampled_count_with_their_weight(server: Any) -> None:
    requests = Requests(server)
    requests.send(30, half_since(8), success_state="ot=th:f")
    found = requests.diagnose()
    (cause,) = found["causes"]
    assert found["estimated"] and cause["to_rate"] == round(1 / 17, 4)
    assert (cause["affected"]["failed"], cause["affected"]["requests"]) == (24, 24 * 17)


def test_the_message_that_only_failing_requests_log_is_named(server: Any) -> None:
    requests = Requests(server)
    records = [
        {"traceId": span["traceId"], "spanId": span["spanId"], "timeUnixNano": span["startTimeUnixNano"],
         "severityNumber": severity, "body": {"stringValue": message}}
        for span in requests.send(30, half_since(8))
        for severity, message in [(17, "the cache is cold"), (9, "card declined" if span["status"]["code"] else "paid")]
    ]
    post(requests.server, requests.server.otlp_url + "/v1/logs", {"resourceLogs": [
        {"resource": {"attributes": key_values({"service.name": "api"})}, "scopeLogs": [{"logRecords": records}]}]})
    assert requests.diagnose()["verdict"] == 'api fails in POST /pay with "card declined"'
