"""No span is lost on its way through real collectors with the configurations of deploy/, the docs and the chart."""

import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
import pytest
import requests
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter as GrpcExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter as HttpExporter
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import StatusCode

from collector_configs import FILES, NAMES, OVERLAYS, chart_config, default_config, without_missing_components
from harness import REQUEST_TIMEOUT, Answer, Clew, clean_env, http
from kube.waiting import wait_for
from ledger import Ledger, request, span
from otelcol import OTELCOL, Collector, Config
from tls_secret import secret
from tokens import new_token

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(not OTELCOL.exists(), reason="no collector: run `make collector`, or set OTELCOL"),
]

# The tiers between the applications and Clew.
TOPOLOGIES = [["agent"], ["chart"], ["agent", "gateway"], ["agent", "tail-sampling-front", "tail-sampling"]]
each_topology = pytest.mark.parametrize("tiers", TOPOLOGIES, ids=lambda tiers: tiers[-1])

TENANT = "team-a"
SECURE_VALUES = {
    "multitenancy": True,
    "collector": {"tenant": TENANT},
    "access": {"existingSecret": {"name": "access"}},
    "server": {"tls": {"existingSecret": {"name": "server"}, "clientSecret": {"name": "client"}}},
}


class SecureClew(Clew):
    """Needs a client certificate, a token and a tenant."""

    def __init__(self, *settings: str) -> None:
        super().__init__(settings)
        self.server_tls, self.client_tls = self.dir / "clew-server-ca", self.dir / "clew-client-tls"
        for folder in (self.server_tls, self.client_tls):
            folder.mkdir()
            secret(folder, folder.name, self.host)
        self.settings += [
            "multitenancy_enabled=true",
            f"access.file={self.dir}/access.yaml",
            f"server.tls.cert_file={self.server_tls}/tls.crt",
            f"server.tls.key_file={self.server_tls}/tls.key",
            f"server.tls.client_ca_file={self.client_tls}/ca.crt",
        ]
        self.write_token = self.new_token("collector", "write")
        self.headers = {"Authorization": f"Bearer {self.new_token('test', 'read,monitor')}", "X-Scope-OrgID": TENANT}

    def new_token(self, name: str, rights: str) -> str:
        return new_token(self.dir / "access.yaml", name, "--rights", rights, "--tenants", TENANT)

    def get(self, path: str, headers: dict[str, str] | None = None, timeout: float = REQUEST_TIMEOUT,
            **parameters: Any) -> Answer:
        response = requests.get(
            f"https://{self.host}:{self.http_port}{path}", parameters, headers={**self.headers, **(headers or {})},
            verify=f"{self.server_tls}/ca.crt", cert=(f"{self.client_tls}/tls.crt", f"{self.client_tls}/tls.key"),
            timeout=timeout)
        return Answer(response.status_code, response.headers, response.content)

    def wait_ready(self, timeout: float = 60) -> None:
        def is_ready() -> bool:
            assert self.process.poll() is None, self.tail()
            with contextlib.suppress(requests.ConnectionError):
                return self.get("/ready").status == 200
            return False

        wait_for("Clew to be ready", is_ready, timeout, interval=0.1)


class Deployment(contextlib.ExitStack):
    """Clew and the collectors before it. The ledger sends to the first tier, and reads from Clew."""

    def __init__(self) -> None:
        super().__init__()
        self.collectors: list[Collector] = []

    def start(self, clew: Clew, tiers: list[str], *overlays: Config, **env: str) -> Ledger:
        """`overlays` and `env` are for the last tier."""
        self.callback(clew.close)
        self.clew = clew.start()
        *others, last = tiers
        parts = self.configs_for(last, env)
        if last == "chart":
            parts.append({"exporters": {"otlp": {"endpoint": clew.otlp_grpc}},
                          "extensions": {"file_storage/queue": {"directory": "${env:QUEUE_DIRECTORY}"}}})
        self.first = self.add_collector(*parts, *overlays, CLEW_OTLP_ENDPOINT=clew.otlp_grpc, CLEW_TENANT=TENANT, **env)
        for name in reversed(others):
            if name == "tail-sampling-front":
                env = {"CLEW_OTLP_ENDPOINT": clew.otlp_grpc, "CLEW_TENANT": TENANT, "SAMPLERS": self.first.otlp_grpc}
                self.first = self.add_collector(*self.configs_for(name, env), **env)
            else:
                self.first = self.add_collector(FILES[name], CLEW_OTLP_ENDPOINT=self.first.otlp_grpc)
        self.ledger = Ledger(self.first)
        self.ledger.server = clew
        return self.ledger

    def configs_for(self, name: str, env: dict[str, str]) -> list[Config]:
        """The configurations of a tier that sends to Clew. Adds the variables that they need to `env`."""
        parts = [default_config(name)]
        if not isinstance(self.clew, SecureClew):
            return parts
        parts += [OVERLAYS[overlay] for overlay in ("tls", "token", "tenant")]
        text = json.dumps([chart_config(SECURE_VALUES)] if name == "chart" else parts)
        env["CLEW_TOKEN"] = self.clew.write_token
        return json.loads(text.replace("/etc/", f"{self.clew.dir}/"))

    def add_collector(self, config: Config, *overlays: Config, **env: str) -> Collector:
        directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="clew-collector-")))
        collector = self.enter_context(Collector(directory, without_missing_components(config), *overlays, **env))
        self.collectors.append(collector)
        return collector

    def add_store(self, signal: str, path: pathlib.Path) -> Collector:
        """Stands for another store: it has the default limits, and writes what it gets to a file."""
        return self.add_collector({
            "extensions": {"health_check": {}},
            "receivers": {"otlp": {"protocols": {"grpc": {}, "http": {}}}},
            "processors": {},
            "exporters": {"file": {"path": str(path)}},
            "service": {"extensions": ["health_check"],
                        "pipelines": {signal: {"receivers": ["otlp"], "exporters": ["file"]}}},
        })

    def failed_traces(self, count: int, **attributes: str) -> ExportTraceServiceRequest:
        """Traces of one span, which tail sampling keeps."""
        new_id = self.ledger.random.randbytes
        return request([span(new_id(16), new_id(8), status=2, **attributes) for _ in range(count)])

    def wait_for(self, what: str, check: Callable[[], object], interval: float = 0.5) -> None:
        def check_without_losses() -> object:
            assert [line for collector in self.collectors for line in collector.losses()] == []
            return check()

        wait_for(what, check_without_losses, interval=interval)

    def send_until(self, what: str, check: Callable[[], object]) -> None:
        def send_and_check() -> object:
            assert self.ledger.send(self.failed_traces(10))
            return check()

        self.wait_for(what, send_and_check, interval=0.1)

    def verify(self) -> None:
        """Waits for all acknowledged traces, and checks that Clew has each of their spans once."""
        acked = self.ledger.acked
        assert acked
        self.wait_for("all traces", lambda: acked.keys() <= set(self.clew.found_ids("{}", limit=100_000)), interval=2)
        found = {trace["traceID"].zfill(32): trace for trace in self.clew.search("{}", limit=100_000)["traces"]}
        for trace_id, span_ids in acked.items():
            self.ledger.check(trace_id, span_ids, [each["spanID"] for each in found[trace_id]["spanSet"]["spans"]])
        self.ledger.verify(sample=10)


@pytest.fixture
def deployment() -> Iterator[Deployment]:
    with Deployment() as started:
        yield started


def count_retries(collector: Collector) -> int:
    return collector.log.read_text().count("Will retry")


@pytest.mark.parametrize("name", NAMES)
def test_the_collector_accepts_the_configuration(name: str, tmp_path: pathlib.Path) -> None:
    """A binary in OTELCOL is expected to have all components."""
    assert any(name in tiers for tiers in TOPOLOGIES)
    config, samplers = default_config(name), "localhost"
    if not os.environ.get("OTELCOL"):
        # The exporter that stands in for the load balancer has no resolver to add the port.
        config, samplers = without_missing_components(config), "localhost:4317"
    path = tmp_path / "config.json"
    path.write_text(json.dumps(config).replace("/var/lib/otelcol/queue", str(tmp_path)))
    env = {"CLEW_OTLP_ENDPOINT": "127.0.0.1:4317", "CLEW_TENANT": TENANT, "SAMPLERS": samplers, "NODE_NAME": "node"}
    subprocess.run([OTELCOL, "validate", f"--config={path}"], env=clean_env(env), check=True)


@each_topology
def test_restarts_and_rate_limits_with_tls_and_tokens(deployment: Deployment, tiers: list[str]) -> None:
    clew = SecureClew("distributor.tenant_rate_spans=5", "distributor.tenant_burst_spans=10")
    deployment.start(clew, tiers)
    last = deployment.collectors[0]
    deployment.send_until("the rate limit", lambda: "RATE_LIMITED" in last.log.read_text())
    clew.settings = [setting for setting in clew.settings if "_spans=" not in setting]
    with ThreadPoolExecutor() as pool:
        for stop in (clew.stop, clew.kill9):
            stopping = pool.submit(stop)
            deployment.send_until("Clew to stop", stopping.done)
            stopping.result()
            before = count_retries(last)
            deployment.send_until("a failed attempt", lambda before=before: count_retries(last) > before)
            starting = pool.submit(clew.start)
            deployment.send_until("Clew to start", starting.done)
            starting.result()
            deployment.send_until("spans to arrive", lambda: clew.metric("clew_distributor_spans_received_total"))
    deployment.verify()


@each_topology
def test_prompts_from_an_sdk_and_the_largest_span(deployment: Deployment, tiers: list[str]) -> None:
    ledger = deployment.start(Clew(), tiers)
    # Each batch exceeds the default limit of its receiver, and together they exceed Clew's.
    for exporter, batch_size in (
        (GrpcExporter(deployment.first.otlp_grpc, insecure=True, timeout=REQUEST_TIMEOUT), 512),
        (HttpExporter(f"http://{deployment.first.http_addr}/v1/traces", timeout=REQUEST_TIMEOUT), 2048),
    ):
        provider = TracerProvider()
        provider.add_span_processor(BatchSpanProcessor(exporter, max_export_batch_size=batch_size))
        tracer = provider.get_tracer("test")
        for _ in range(2048):
            with tracer.start_span("chat", attributes={"gen_ai.prompt": "x" * 17_000}) as chat:
                chat.set_status(StatusCode.ERROR)
            ledger.acked[f"{chat.context.trace_id:032x}"] = {f"{chat.context.span_id:016x}"}
        provider.force_flush()
        provider.shutdown()
    assert ledger.send(deployment.failed_traces(1, gen_ai__prompt="x" * ((16 << 20) - 1024)))
    deployment.verify()


@pytest.mark.parametrize("name", ["agent", "chart", "gateway"])
def test_what_is_acknowledged_survives_a_full_queue_and_a_crash(deployment: Deployment, name: str) -> None:
    ledger = deployment.start(Clew(), [name], {"exporters": {"otlp": {"sending_queue": {"queue_size": 3_500_000}}}})
    deployment.clew.stop()
    *fitting, excess = (deployment.failed_traces(100, text="x" * 10_000) for _ in range(4))
    assert all(ledger.send(message) for message in fitting)
    with pytest.raises(grpc.RpcError) as refusal:
        ledger.stub.Export(excess)
    assert refusal.value.code() == grpc.StatusCode.UNAVAILABLE, "senders retry this"
    assert ledger.send(deployment.failed_traces(1))
    deployment.first.kill9()
    deployment.clew.start()
    deployment.first.start()
    deployment.verify()


def test_a_sampler_that_is_away_or_full_loses_nothing(deployment: Deployment) -> None:
    small = {"processors": {"tail_sampling": {"num_traces": 100, "decision_wait": "1s"}}}
    ledger = deployment.start(Clew(), TOPOLOGIES[-1], small)
    sampler, _, agent = deployment.collectors
    sampler.kill9()
    healthy = request([span(ledger.random.randbytes(16), ledger.random.randbytes(8)) for _ in range(300)], "healthy")
    ledger.stub.Export(healthy)
    assert ledger.send(deployment.failed_traces(300))
    deployment.wait_for("the agent to retry", lambda: count_retries(agent))
    sampler.start()
    deployment.verify()
    query = '{ resource.service.name = "healthy" }'
    deployment.wait_for("about a tenth", lambda: 15 <= len(deployment.clew.found_ids(query, limit=300)) <= 45)


def test_tail_sampling_keeps_the_error_rate(deployment: Deployment) -> None:
    fast = {"processors": {"tail_sampling": {"decision_wait": "1s"}}}
    ledger, clew = deployment.start(Clew(), ["tail-sampling"], fast), deployment.clew
    new_id = ledger.random.randbytes
    ledger.stub.Export(request([span(new_id(16), new_id(8)) for _ in range(5_000)]))
    assert ledger.send(deployment.failed_traces(50))
    deployment.verify()

    def count(query: str) -> float:
        series = clew.get("/api/metrics/query", q=f"{query} | count_over_time()", since="10m").json()["series"]
        return sum(each.get("value", 0) for each in series)

    assert count("{ status = error }") == 50
    deployment.wait_for("the weighted count", lambda: 4_300 <= count("{ status != error }") <= 5_700)
    assert len(clew.found_ids("{ status != error }", limit=5_000)) < 600


def test_span_metrics_have_the_names_that_grafana_asks_for(deployment: Deployment) -> None:
    ledger = deployment.start(Clew(), ["gateway"], {"connectors": {"spanmetrics": {"metrics_flush_interval": "1s"}}})
    assert ledger.send(deployment.failed_traces(3))
    text = wait_for("metrics", lambda: http("GET", f"http://{deployment.first.metrics_addr}/metrics").text)
    assert "traces_spanmetrics_calls_total{" in text and "traces_spanmetrics_latency_bucket{" in text


def test_spans_go_to_clew_and_to_tempo(deployment: Deployment, tmp_path: pathlib.Path) -> None:
    file = tmp_path / "spans"
    address = {"exporters": {"otlp/tempo": {"endpoint": deployment.add_store("traces", file).otlp_grpc}}}
    ledger = deployment.start(Clew(), ["agent"], OVERLAYS["tempo"], address)
    assert ledger.send(deployment.failed_traces(512, gen_ai__prompt="x" * 17_000))
    deployment.verify()
    deployment.wait_for("the other store", lambda: file.read_text().count('"spanId"') == 512)


def send_logs(deployment: Deployment) -> None:
    """Sends a span, a record of it and a record without a trace, and waits until Clew has the first two."""
    assert deployment.ledger.send(deployment.failed_traces(1))
    ((trace_id, (span_id,)),) = deployment.ledger.acked.items()
    common = {"timeUnixNano": str(time.time_ns()), "severityNumber": 13}
    records = [{**common, "body": {"stringValue": "card declined"}, "traceId": trace_id, "spanId": span_id},
               {**common, "body": {"stringValue": "server started"}}]
    body = {"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]}
    requests.post(f"http://{deployment.first.http_addr}/v1/logs", json=body, timeout=REQUEST_TIMEOUT).raise_for_status()
    deployment.wait_for("the record", lambda: "card declined" in deployment.clew.get(f"/api/traces/{trace_id}").text)


@each_topology
def test_logs_reach_their_span(deployment: Deployment, tiers: list[str]) -> None:
    deployment.start(SecureClew(), tiers)
    send_logs(deployment)
    deployment.wait_for("the filter", lambda: deployment.clew.metric("clew_distributor_log_records_rejected_total"))
    assert not any("Partial success" in collector.log.read_text() for collector in deployment.collectors)


def test_logs_without_a_trace_go_elsewhere(deployment: Deployment, tmp_path: pathlib.Path) -> None:
    file = tmp_path / "logs"
    store = deployment.add_store("logs", file)
    deployment.start(Clew(), ["agent"], OVERLAYS["logs"], LOG_STORE=f"http://{store.http_addr}")
    send_logs(deployment)
    deployment.wait_for("the other record", lambda: "server started" in file.read_text())
    assert "card declined" not in file.read_text()
    # A collector that stops first waits for the responses to its requests.
    deployment.first.process.terminate()
    deployment.first.process.wait(60)
    assert "Partial success" not in deployment.first.log.read_text()
