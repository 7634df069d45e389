"""Metrics from spans in a real Prometheus: nothing is lost or counted twice, whatever stops in between."""

import time

import pytest

from cluster import wait_until
from otlp_json import send_spans
from prometheus_server import PROMETHEUS
from remote_write import PATIENCE, Receiver

pytestmark = pytest.mark.skipif(
    PROMETHEUS is None, reason="prometheus is not installed (Debian: apt-get install prometheus)")


@pytest.fixture
def receiver(tmp_path):
    receiver = Receiver(tmp_path)
    receiver.start()
    yield receiver
    receiver.process.kill()
    receiver.process.wait(30)


def send(server, first, count):
    start = time.time_ns()
    spans = [{"traceId": f"{number:032x}", "spanId": f"{number:016x}", "name": f"GET /{number}", "kind": 2,
              "startTimeUnixNano": str(start), "endTimeUnixNano": str(start + 1_000_000)}
             for number in range(first, first + count)]
    send_spans(server, spans)


@pytest.mark.long
def test_a_receiver_gets_every_span_once(start, receiver, tmp_path):
    slos = tmp_path / "slos.yaml"
    slos.write_text("slos: [{name: orders, service: shop, target: 99},"
                    " {name: real, service: shop, filter: '{ span.synthetic = nil }', target: 99}]")
    # Exemplars must not depend on a query with a series for each operation.
    server = start(f"querier.remote_write.url={receiver.url}/api/v1/write", f"querier.slo.path={slos}",
                   "querier.query.series_max=80")
    send(server, 1, 90)
    wait_until(lambda: receiver.counted() == 90, "the first spans", PATIENCE)
    found = receiver.ask("query", query="slo:sli_error:ratio_rate5m")["result"]
    assert {each["metric"]["sloth_id"]: each["value"][1] for each in found} == {"shop-orders": "0", "shop-real": "0"}
    exemplars = receiver.ask("query_exemplars", query="traces_spanmetrics_latency_bucket",
                             start=time.time() - 3_600, end=time.time())
    trace = exemplars[0]["exemplars"][0]["labels"]["trace_id"]
    assert server.get(f"/api/traces/{trace}").status == 200
    receiver.stop()
    send(server, 100, 30)
    failed = 'clew_querier_remote_write_requests_total{result="failed"} 0'
    wait_until(lambda: failed not in server.get("/metrics").text, "a request during the outage", PATIENCE)
    server.kill9()
    server.start()
    send(server, 200, 5)
    receiver.start()
    wait_until(lambda: receiver.counted() >= 125, "what was sent during the outage", PATIENCE)
    assert receiver.counted() == 125
