"""With its default values, the chart keeps other pods from port 9095 and from changes."""

import base64

import pytest
import yaml

from chart import BUCKET, merged, named, of_kind, pod_specs, refusal, render, settings
from cluster import wait_until
from harness import http, run_clew
from helm_hooks import SHARED, helm_test
from pods import Nodes
from traces import missing, send

SMALL = merged(SHARED, {"prober": {"enabled": False}, "compactor": {"enabled": False},
                        "distributor": {"replicas": 1}, "querier": {"replicas": 1}})
PLAIN = {"rpc": {"tls": {"enabled": False}}}
BOTH = {"rpc": {"tls": {"allowPlaintext": True}}}
# Marks a request as one from another machine.
REMOTE = {"X-Forwarded-For": "192.0.2.1"}


def variables(objects):
    """The environment variables of each container, by the name of its owner."""
    return {owner["metadata"]["name"]: {each["name"]: each.get("value") or each["valueFrom"]
                                        for each in spec["containers"][0].get("env", [])}
            for owner, spec in pod_specs(objects)}


def status_without_certificate(nodes):
    return run_clew("cluster", "status", f"--addr={nodes.of('metastore')[0].ip}:9095")


@pytest.fixture
def start_nodes():
    started = []

    def start(values):
        started.append(Nodes(render(values)))
        return started[-1].start()

    yield start
    for nodes in started:
        nodes.close()


def test_a_stranger_can_only_send_and_read(start_nodes):
    nodes = start_nodes(SMALL)
    metastore, (querier,), (distributor,) = nodes.of("metastore")[0], nodes.of("querier"), nodes.of("distributor")
    wait_until(lambda: metastore.exec("cluster", "status", f"--addr={metastore.ip}:9095").returncode == 0, "a status")
    assert status_without_certificate(nodes).returncode != 0

    send(f"http://{distributor.ip}:4318/v1/traces", f"{1:032x}")
    for path in (f"/api/traces/{1:032x}", "/metrics"):
        assert http("GET", querier.url + path, headers=REMOTE).status == 200
    for pod in nodes.pods:
        assert http("POST", pod.url + "/flush", headers=REMOTE).status in (401, 404), pod.name
    deletions = querier.url + "/api/deletions?q=%7B%7D"
    assert http("POST", deletions, headers=REMOTE).status == 401
    token = base64.b64decode(named(nodes.objects, "Secret", "clew-admin-token")["data"]["token"]).decode()
    assert http("POST", deletions, headers=REMOTE | {"Authorization": f"Bearer {token}"}).status == 200


def test_a_running_cluster_gets_certificates_pod_by_pod(start_nodes):
    nodes = start_nodes(merged(SMALL, PLAIN))
    sent = []

    def check():
        sent.append(f"{len(sent) + 1:032x}")
        send(f"http://{nodes.of('distributor')[0].ip}:4318/v1/traces", sent[-1])
        wait_until(lambda: not missing(nodes.of("querier")[0].url, sent), "every trace")

    # A hook runs before its upgrade has created the secret.
    code, said = nodes.run(named(render(merged(SMALL, BOTH)), "Job", "clew-scale-in"))
    assert code == 0, said
    for values, is_open in ((merged(SMALL, BOTH), True), (SMALL, False)):
        for _ in nodes.roll(render(values)):
            check()
        code, said = nodes.run(named(nodes.objects, "Job", "clew-scale-in"))
        assert code == 0, said
        assert (status_without_certificate(nodes).returncode == 0) == is_open


def test_the_names_of_the_release_are_allowed_and_no_others(start_nodes):
    nodes = start_nodes({
        "prober": {"enabled": False},
        "ingress": {"query": {"enabled": True, "hosts": ["traces.example"]}},
        "gateway": {"query": {"enabled": True, "parentRefs": [{"name": "a"}], "hostnames": ["*.gateway.example"]},
                    "otlpHttp": {"hostnames": ["off.example"]}},
        "config": {"access": {"allowed_hosts": ["own.example"]}},
    })

    def status(host):
        return http("GET", nodes.pods[0].url + "/api/search/tags", headers={"Host": f"{host}:3200"}).status

    for host in ("clew.tracing", "traces.example", "a.gateway.example", "own.example"):
        assert status(host) == 200, host
    for host in ("other.tracing", "off.example"):
        assert status(host) == 403, host


def test_hosts_follow_the_domain_and_the_role():
    found = variables(render(merged(BUCKET, {
        "global": {"clusterDomain": "k8s.example"},
        "ingress": {"otlp": {"enabled": True, "hosts": ["otlp.example"]}},
        "config": {"access": {"allowed_hosts": "a.example, b.example"}}})))
    assert found["clew-distributor"]["CLEW_ACCESS_ALLOWED_HOSTS"].split(",") == [
        "clew-distributor.tracing", "clew-distributor-headless.tracing", "*.tracing.svc.k8s.example", "otlp.example",
        "a.example", "b.example"]
    assert "otlp.example" not in found["clew-ingester"]["CLEW_ACCESS_ALLOWED_HOSTS"]


def test_only_probes_that_need_the_admin_token_get_it(start_nodes):
    assert not any("CLEW_TOKEN" in each for each in variables(render({"collector": {"enabled": True}})).values())
    nodes = start_nodes({"prober": {"enabled": False}, "config": {"access": {"anonymous": ["monitor"]}}})
    assert variables(nodes.objects)["clew-test"]["CLEW_TOKEN"] == {
        "secretKeyRef": {"name": "clew-admin-token", "key": "token"}}
    helm_test(nodes)


def test_only_secrets_that_are_needed_are_generated():
    def generated(*values):
        return {each["metadata"]["name"] for each in of_kind(render(merged(*values)), "Secret")}

    assert generated(BUCKET) == {"clew-admin-token", "clew-rpc-generated"}
    assert generated({}) == generated(BUCKET, PLAIN) == {"clew-admin-token"}
    assert yaml.safe_load(settings(render({})))["rpc_addr"] == "127.0.0.1:9095"
    own = {"rpc": {"tls": {"existingSecret": {"name": "clew-rpc"}}}}
    assert not generated(BUCKET, own, {"access": {"existingSecret": {"name": "clew-access"}}})
    admin = {"access": {"adminSecret": {"name": "mine", "tokenKey": "admin"}}}
    assert not generated(BUCKET, own, admin)
    volumes = named(render(admin), "StatefulSet", "clew")["spec"]["template"]["spec"]["volumes"]
    assert {"secretName": "mine", "items": [{"key": "admin", "path": "admin-token"}]} in [
        each.get("secret") for each in volumes]


def test_another_rendering_restarts_no_pod():
    """As with Argo CD, where each one generates new secrets."""
    first, second = render(BUCKET), render(merged(BUCKET, {"stopped": False}))
    assert of_kind(first, "Secret") != of_kind(second, "Secret")
    assert of_kind(first, "StatefulSet", "Deployment") == of_kind(second, "StatefulSet", "Deployment")


def test_masking_is_on_unless_it_is_turned_off():
    name = "CLEW_DISTRIBUTOR_REDACTION_MASK_SECRETS"
    assert name not in str(render(BUCKET))
    found = variables(render(merged(BUCKET, {"maskSecrets": False})))
    assert {owner: each[name] for owner, each in found.items() if name in each} == {"clew-distributor": "false"}


@pytest.mark.parametrize("values,told", [
    ({"config": {"listen_host": "::"}}, "the chart sets this itself"),
    ({"config": {"access": {"admin_token_file": "/x"}}}, "use access.adminSecret"),
    ({"access": {"adminSecret": {"name": "a"}, "existingSecret": {"name": "b"}}}, "no admin token with access control"),
    ({"rpc": {"tls": {"enabled": False, "existingSecret": {"name": "a"}}}}, "turns certificates off"),
])
def test_contradicting_values_are_refused(values, told):
    assert told in refusal(values)
