"""What the watcher reads, and what it makes of production traffic and of queues."""

import random
import subprocess
import time
from typing import Any

import pytest

from harness import LOADTEST, clean_env, http
from ledger import CONSUMER, PRODUCER, request, span
from loadtest_command import needs_loadtest
from watched_service import WatchedService, list_incidents, wait_judged

EVALUATIONS = "clew_querier_watch_evaluations_total"


@pytest.mark.own_server
def test_history_is_read_once_and_counts_as_no_request(server: Any) -> None:
    requests = server.metric("clew_querier_requests_total")
    WatchedService().send(server, range(20, 40))
    for _ in range(2):
        wait_judged(server)
        assert (server.metric(EVALUATIONS), server.metric("clew_querier_watch_diagnoses_total")) == (1, 0)
    assert list_incidents(server) == []
    assert server.metric("clew_querier_requests_total") == requests + 1


@pytest.mark.parametrize("is_linked", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_lagging_queue_is_an_incident(server: Any, is_linked: bool) -> None:
    rng, start = random.Random(1), (int(time.time()) // 60 - 40) * 60
    queue = {"messaging__system": "kafka", "messaging__destination__name": "orders"}
    sent, consumed = [], []
    for second in range(1, 36 * 60, 4):
        lag = rng.uniform(15, 40) if 20 <= second // 60 < 27 else 0.05
        at = (start + second) * 10**9
        sent_at = at - int(lag * 1e9)
        sent.append(message := span(rng.randbytes(16), rng.randbytes(8), name="publish", start=sent_at, **queue))
        consumed.append(receipt := span(rng.randbytes(16), rng.randbytes(8), name="process", start=at, **queue))
        message.kind, receipt.kind = PRODUCER, CONSUMER
        if is_linked:
            receipt.links.add(trace_id=message.trace_id, span_id=message.span_id)
        else:
            receipt.trace_id, receipt.parent_span_id = message.trace_id, message.span_id
    body = request(sent, "orders").SerializeToString() + request(consumed, "mailer").SerializeToString()
    headers = {**server.headers, "Content-Type": "application/x-protobuf"}
    assert http("POST", server.otlp_http, body, headers).status == 200
    wait_judged(server)
    (incident,) = list_incidents(server)
    assert (incident["causes"][0]["kind"], incident["causes"][0]["service"]) == ("queue", "mailer")
    assert [incident["onset"], incident.get("end")] == [
        time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(start + 60 * minute)) for minute in (20, 27)]


@pytest.mark.long
@pytest.mark.own_server
@needs_loadtest
def test_only_the_fault_in_backfilled_production_traffic_is_an_incident(server: Any) -> None:
    """Late consumers begin up to ten minutes after all else, and go on for as long after it."""
    subprocess.run([LOADTEST, "run", "--profile=production", "--services=20", "--rate=200", "--spread=32m", "--reads=0",
                    "--quiet", "--fault=slow-service,service=checkout,delay=300ms,from=18m,for=5m",
                    f"--otlp-url=http://{server.otlp_grpc}", f"--query-url={server.url}"], env=clean_env(), check=True)
    wait_judged(server)
    found = list_incidents(server)
    assert [(each["state"], each["causes"][0]["service"]) for each in found] == [("ended", "checkout")], [
        (each["onset"], each["verdict"]) for each in found]
