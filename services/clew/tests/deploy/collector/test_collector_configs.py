"""What can be said about the collector configurations without a collector."""

import pytest
import yaml

from chart import ROOT, merged, named, render
from collector_configs import FILES, NAMES, OVERLAYS, chart_config, default_config
from harness import run_clew
from otelcol import Config

QUEUEING = [name for name in NAMES if name != "tail-sampling-front"]


def assert_uses_what_it_defines(config: Config) -> None:
    connectors = set(config.get("connectors", {}))
    pipelines = config["service"]["pipelines"].values()
    used = {kind: {name for pipeline in pipelines for name in pipeline[kind]}
            for kind in ("receivers", "processors", "exporters")}
    for kind, names in used.items():
        assert names - connectors == set(config[kind]), kind
    assert connectors <= used["receivers"] & used["exporters"]
    assert set(config["service"]["extensions"]) == set(config["extensions"])


@pytest.mark.parametrize("name", NAMES)
def test_spans_and_logs_are_forwarded(name: str) -> None:
    config = default_config(name)
    assert_uses_what_it_defines(config)
    pipelines = {key.partition("/")[0]: value for key, value in config["service"]["pipelines"].items()}
    for signal in ("traces", "logs"):
        assert pipelines[signal]["processors"][0] == "memory_limiter"


def test_the_examples_of_the_docs_fit_the_agent() -> None:
    assert set(OVERLAYS) == {"logs", "tempo", "tenant", "tls", "token"}, "run a new one in test_collector.py"
    for overlay in OVERLAYS.values():
        assert_uses_what_it_defines(merged(FILES["agent"], overlay))


@pytest.mark.parametrize("name", QUEUEING)
def test_queues_are_on_disk_and_never_give_up(name: str) -> None:
    config = default_config(name)
    exporter = config["exporters"]["otlp"]
    if "tail_sampling" in config["processors"]:
        assert exporter["sending_queue"]["block_on_overflow"], "a refusal would not reach the sender"
    else:
        assert "batch" not in config["processors"], "it acknowledges what is only in memory"
    assert exporter["sending_queue"]["storage"] in config["extensions"]
    assert exporter["retry_on_failure"]["max_elapsed_time"] == "0s"


def test_the_largest_span_fits_every_batch_and_every_batch_fits_every_receiver() -> None:
    settings = yaml.safe_load(run_clew("config").stdout)["distributor"]
    span, body, decompressed = (int(settings[f"{key}_bytes_max"].removesuffix("MiB")) << 20
                                for key in ("span", "body", "decompressed"))
    for name in QUEUEING:
        queue = default_config(name)["exporters"]["otlp"]["sending_queue"]
        assert queue["sizer"] == queue["batch"]["sizer"] == "bytes", name
        assert span < queue["batch"]["max_size"] < body <= decompressed < queue["queue_size"], name
    for name in NAMES:
        protocols = default_config(name)["receivers"]["otlp"]["protocols"]
        assert protocols["grpc"]["max_recv_msg_size_mib"] << 20 == decompressed, name
        assert "http" not in protocols or protocols["http"]["max_request_body_size"] == decompressed, name


def test_the_port_of_the_samplers_is_a_string() -> None:
    """The collector refuses a number."""
    assert FILES["tail-sampling-front"]["exporters"]["loadbalancing"]["resolver"]["dns"]["port"] == "4317"


@pytest.mark.parametrize("volume", [{}, {"hostPath": {"path": "/var/lib/queue"}}])
def test_the_queue_of_the_chart_has_a_volume(volume: Config) -> None:
    objects = render({"collector": {"enabled": True, "queueVolume": volume}})
    pod = named(objects, "DaemonSet", "clew-collector")["spec"]["template"]["spec"]
    directory = chart_config({})["extensions"]["file_storage/queue"]["directory"]
    assert {"name": "queue", "mountPath": directory} in pod["containers"][0]["volumeMounts"]
    assert {"name": "queue", **(volume or {"emptyDir": {}})} in pod["volumes"]


@pytest.mark.parametrize(("values", "expected"), [
    ({"resources": {"limits": {"memory": "1G"}}}, ["580000000"]),
    ({"resources": {"limits": None}}, []),
    ({"extraEnv": [{"name": "GOMEMLIMIT", "value": "100MiB"}]}, ["100MiB"]),
])
def test_the_garbage_collector_knows_the_memory_limit(values: Config, expected: list[str]) -> None:
    objects = render({"collector": {"enabled": True, **values}})
    (container,) = named(objects, "DaemonSet", "clew-collector")["spec"]["template"]["spec"]["containers"]
    assert [each["value"] for each in container["env"] if each["name"] == "GOMEMLIMIT"] == expected


def test_the_queue_in_compose_has_a_volume() -> None:
    volumes = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]["collector"]["volumes"]
    target = dict(volume.split(":")[:2] for volume in volumes)["collector"]
    assert f":-{target}/" in FILES["agent"]["extensions"]["file_storage"]["directory"]


def test_overrides_for_earlier_charts_stay_valid() -> None:
    config = chart_config({"collector": {"kubernetesAttributes": False, "config": {
        "exporters": {"otlp": {"sending_queue": {"queue_size": 5000}}},
        "service": {"extensions": ["health_check"], "pipelines": {"traces": {"processors": ["batch"]}}},
    }}})
    assert_uses_what_it_defines(config)
    assert config["exporters"]["otlp"]["sending_queue"]["sizer"] == "requests"


def test_a_configured_batch_processor_runs_in_the_default_pipelines() -> None:
    config = chart_config({"collector": {"config": {"processors": {"batch": {"timeout": "2s"}}}}})
    assert_uses_what_it_defines(config)
    assert config["processors"]["batch"] == {"send_batch_size": 4096, "send_batch_max_size": 8192, "timeout": "2s"}
    assert [pipeline["processors"][-1] for pipeline in config["service"]["pipelines"].values()] == ["batch"] * 2
