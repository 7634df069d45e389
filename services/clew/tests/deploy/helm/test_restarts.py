"""A changed setting restarts the roles that read it, and no others."""

import pytest
import yaml

from chart import BUCKET, merged, named, of_kind, render, settings
from cluster import wait_until
from harness import http
from matrix import with_sample
from pods import Nodes

SERVERS = {"metastore", "ingester", "distributor", "compactor", "querier", "single"}
SLOS = [{"name": "orders", "service": "shop", "target": 99.5}]
RESTARTS = {
    "distributor": ({"config": {"distributor": {"spans_max": 7}}}, {"distributor", "single"}),
    "ingester": ({"config": {"ingester": {"flush": {"age_max": "1m"}}}}, {"ingester", "single"}),
    "querier": ({"config": {"querier": {"query_timeout": "9s"}}}, {"querier", "single"}),
    "metastore": ({"config": {"metastore": {"dead_after": "9m"}}}, {"metastore"}),
    "compactor": ({"config": {"compactor": {"fan_in": 12}}}, {"compactor"}),
    "retention": ({"config": {"compactor": {"retention": {"age": "30d"}}}}, {"compactor", "querier", "single"}),
    "replace-ids": ({"config": {"ingester": {"replace_ids": True}}}, {"ingester", "querier", "compactor", "single"}),
    "dimensions": ({"config": {"span_metrics": {"dimensions": ["a"]}}}, SERVERS - {"distributor", "metastore"}),
    "weights": ({"config": {"querier": {"query": {"weight_attribute": "a"}}}}, SERVERS - {"distributor", "metastore"}),
    "bucket": ({"bucket": {"region": "eu-west-1"}}, SERVERS),
    "telemetry": ({"config": {"telemetry": {"log_level": "debug"}}}, SERVERS),
    "horizon": ({"config": {"trace_horizon": "2h"}}, SERVERS),
    "members": ({"metastore": {"replicas": 5}}, SERVERS),
    "first-rules": ({"slos": SLOS, "redaction": ["mask tokens"]}, set()),
}


def restarted(values, change):
    def templates(values):
        workloads = of_kind(render(values), "StatefulSet", "Deployment")
        pods = [each["spec"]["template"] for each in workloads]
        return {pod["metadata"]["labels"]["app.kubernetes.io/component"]: pod for pod in pods}

    before, after = templates(values), templates(merged(values, change))
    return {role for role in before if before[role] != after[role]}


@pytest.mark.parametrize("name", with_sample(RESTARTS, "ingester", "dimensions", "bucket", "members", "first-rules"))
def test_a_setting_restarts_the_roles_that_read_it(name):
    change, roles = RESTARTS[name]
    assert restarted(merged(BUCKET, {"single": {"keep": True}}), change) == roles


def test_one_process_reads_every_section():
    assert restarted({}, RESTARTS["compactor"][0]) == {"single"}
    assert restarted({}, RESTARTS["metastore"][0]) == {"single"}
    assert not restarted({}, RESTARTS["first-rules"][0])


def test_the_first_rules_take_effect_in_a_running_pod():
    values = {"prober": {"enabled": False}}
    nodes = Nodes(render(values))
    try:
        (pod,) = nodes.start().pods
        assert http("GET", f"{pod.url}/api/slos").json()["slos"] == []
        changed = render(merged(values, RESTARTS["first-rules"][0]))
        assert yaml.safe_load(settings(changed)) == yaml.safe_load(settings(nodes.objects))
        # As the kubelet updates the volume of a ConfigMap.
        for name in ("slos.yaml", "redaction.yaml"):
            partial = pod.folders["/etc/clew"] / "partial"
            partial.write_text(named(changed, "ConfigMap", "clew-config")["data"][name])
            partial.replace(partial.with_name(name))
        wait_until(lambda: "orders" in http("GET", f"{pod.url}/api/slos").text, "the SLO")
        wait_until(lambda: "redaction.yaml" in pod.log.read_text(), "the redaction rule")
        lines = [line for line in pod.log.read_text().splitlines() if "redaction.yaml" in line or "slos.yaml" in line]
        assert all('"level":"INFO"' in line for line in lines), lines
    finally:
        nodes.close()
