"""Metrics from spans in a real Prometheus: nothing is lost or counted twice, whatever stops in between."""

import contextlib
import json
import shutil
import subprocess
import time
import urllib.parse

import pytest

from cluster import wait_until
from harness import clean_env, free_ports, http

PROMETHEUS = shutil.which("prometheus")
pytestmark = pytest.mark.skipif(
    PROMETHEUS is None, reason="prometheus is not installed (Debian: apt-get install prometheus)")

# A minute is sent half a minute after its end, and an outage lasts longer than one.
PATIENCE = 300


class Receiver:
    """A Prometheus that takes remote write."""

    def __init__(self, folder):
        self.folder = folder
        (folder / "config.yaml").write_text("{}")
        (self.port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self.process = None

    def start(self):
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                [PROMETHEUS, f"--config.file={self.folder}/config.yaml", f"--storage.tsdb.path={self.folder}/data",
                 f"--web.listen-address=127.0.0.1:{self.port}", "--web.enable-remote-write-receiver",
                 "--enable-feature=exemplar-storage"], stdout=log, stderr=log, env=clean_env())

        def is_ready():
            with contextlib.suppress(OSError):
                return http("GET", f"{self.url}/-/ready").status == 200
        wait_until(is_ready, "Prometheus")

    def stop(self):
        self.process.terminate()
        self.process.wait(30)

    def ask(self, path, **parameters):
        answer = http("GET", f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}").json()
        assert answer["status"] == "success", answer
        return answer["data"]

    def counted(self):
        """By how much the counters rose in all, as `increase` sees it."""
        total = 0
        for series in self.ask("query", query="traces_spanmetrics_calls_total[1h]")["result"]:
            before = 0
            for _, text in series["values"]:
                value = float(text)
                total += value - before if value >= before else value
                before = value
        return total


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
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]}
    body = {"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]}
    answer = http("POST", server.otlp_http, json.dumps(body).encode(), {"content-type": "application/json"})
    assert answer.status == 200, answer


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
