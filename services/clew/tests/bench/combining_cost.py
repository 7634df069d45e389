"""Measures how fast a collector without batching sends its backlog to 48 shards, beside senders on a timer.

    make build python collector
    PYTHONPATH=services/clew/tests/support CLEW_BINARY=path/to/clew \\
        ~/.cache/clew/venv/bin/python services/clew/tests/bench/combining_cost.py [SETTING]...
"""

import contextlib
import pathlib
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

from harness import Clew
from ledger import Ledger
from otelcol import Collector, Config

SENDERS = 100
PERIOD = 1.0
BACKLOG = 20_000
WARM_UP = 5
SECONDS = 10


def without_batching(clew: Clew) -> Config:
    exporter = {
        "endpoint": clew.otlp_grpc,
        "tls": {"insecure": True},
        "retry_on_failure": {"initial_interval": "200ms", "max_interval": "200ms"},
        "sending_queue": {"num_consumers": 10, "queue_size": BACKLOG},
    }
    return {
        "extensions": {"health_check": {}},
        "receivers": {"otlp": {"protocols": {"grpc": {}}}},
        "exporters": {"otlp": exporter},
        "service": {
            "extensions": ["health_check"],
            "pipelines": {"traces": {"receivers": ["otlp"], "exporters": ["otlp"]}},
        },
    }


def send_on_timer(clew: Clew, bodies: list[bytes], first_at: float, stop: threading.Event) -> None:
    with contextlib.closing(HTTPConnection(clew.host, clew.otlp_http_port)) as connection:
        for number, body in enumerate(bodies):
            if stop.wait(first_at + number * PERIOD - time.monotonic()):
                return
            connection.request("POST", "/v1/traces", body, {"Content-Type": "application/x-protobuf"})
            response = connection.getresponse()
            message = response.read()
            assert response.status == 200, message


def read_counters(clew: Clew) -> list[float]:
    names = ('requests_total{code="Ok",protocol="grpc"}', "spans_received_total", "batches_total")
    return [time.monotonic(), *(clew.metric(f"clew_distributor_{name}") for name in names)]


def measure(clew: Clew, collector: Collector) -> None:
    ledger = Ledger(collector)
    for _ in range(BACKLOG):
        assert ledger.send(ledger.batch(traces=1, spans=5))
    rounds = range(int(2 * (WARM_UP + SECONDS) / PERIOD))
    bodies = [[ledger.batch(traces=1, spans=5).SerializeToString() for _ in rounds] for _ in range(SENDERS)]
    clew.start()
    while not clew.metric("clew_distributor_batches_total"):
        assert collector.process.poll() is None, collector.log.read_text()
        time.sleep(0.1)
    stop, now = threading.Event(), time.monotonic()
    with ThreadPoolExecutor(SENDERS) as pool:
        senders = [pool.submit(send_on_timer, clew, bodies[n], now + n * PERIOD / SENDERS, stop)
                   for n in range(SENDERS)]
        time.sleep(WARM_UP)
        before = read_counters(clew)
        time.sleep(SECONDS)
        after = read_counters(clew)
        stop.set()
        for sender in senders:
            sender.result()
    assert after[1] < BACKLOG, "the backlog ran out: raise BACKLOG"
    seconds, requests, spans, batches = (new - old for old, new in zip(before, after, strict=True))
    print(f"{requests / seconds:.0f} requests/s from the collector, {spans / batches:.1f} spans per batch")


if __name__ == "__main__":
    with (
        contextlib.closing(Clew(["metastore.shards=48", *sys.argv[1:]])) as server,
        tempfile.TemporaryDirectory() as directory,
        Collector(pathlib.Path(directory), without_batching(server)) as process,
    ):
        measure(server, process)
