"""The ports for Jaeger and Zipkin in the chart."""

import pytest
import yaml

from chart import merged, named, of_kind, refusal, render, settings
from harness import run_clew

ON = {"jaeger": {"enabled": True, "udpEnabled": True}, "zipkin": {"enabled": True}}
SENDERS, READERS = ([{"podSelector": {"matchLabels": {"app": name}}}] for name in ("shop", "grafana"))
CLUSTER = {"mode": "distributed", "bucket": {"url": "s3://traces"},
           "networkPolicy": {"enabled": True, "otlpFrom": SENDERS, "queryFrom": READERS, "metricsFrom": READERS}}
SPANS = {(14250, "TCP"), (14268, "TCP"), (6831, "UDP"), (6832, "UDP"), (9411, "TCP")}
QUERIES = {(16686, "TCP"), (9411, "TCP")}


def read_ports(ports, key="port"):
    return {(port[key], port["protocol"]) for port in ports} & (SPANS | QUERIES)


def test_nothing_is_opened_by_default():
    objects = render(CLUSTER)
    assert not any(read_ports(service["spec"]["ports"]) for service in of_kind(objects, "Service"))
    assert not {"jaeger", "zipkin"} & yaml.safe_load(settings(objects)).keys()


@pytest.mark.parametrize("role, expected", [("distributor", SPANS), ("querier", QUERIES), ("ingester", set())])
def test_each_role_has_its_ports(role, expected):
    objects, name = render(merged(CLUSTER, ON)), f"clew-{role}"
    assert read_ports(named(objects, "Service", name)["spec"]["ports"]) == expected
    (workload,) = [one for one in of_kind(objects, "Deployment", "StatefulSet") if one["metadata"]["name"] == name]
    assert read_ports(workload["spec"]["template"]["spec"]["containers"][0]["ports"], "containerPort") == expected
    rules = named(objects, "NetworkPolicy", name)["spec"]["ingress"]
    allowed = {port: rule["from"] for rule in rules for port in read_ports(rule["ports"])}
    assert allowed == {port: READERS if role == "querier" else SENDERS + READERS * (port in QUERIES)
                       for port in expected}


def test_the_binary_accepts_the_settings(tmp_path):
    given = yaml.safe_load(settings(render(merged(ON, {"config": {"jaeger": {"ui_dir": str(tmp_path)}}}))))
    path = tmp_path / "clew.yaml"
    path.write_text(yaml.safe_dump({key: given[key] for key in ON}))
    shown = yaml.safe_load(run_clew("config", "--config", str(path)).stdout)
    assert shown["zipkin"]["enabled"] and shown["jaeger"]["udp_enabled"] and shown["jaeger"]["ui_dir"]


@pytest.mark.parametrize("values, cause", [
    ({"config": {"zipkin": {"enabled": True}}}, "config.zipkin.enabled"),
    ({"jaeger": {"udpEnabled": True}}, "also needs jaeger.enabled"),
    (merged(ON, {"multitenancy": True}), "jaeger.udpTenant"),
])
def test_values_that_cannot_work_are_refused(values, cause):
    assert cause in refusal(values)
