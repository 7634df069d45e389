"""The chart renders, what it renders is what Kubernetes knows, and what cannot work is refused."""

import base64
import json
import re
import shutil
import subprocess
import sys

import jsonschema
import pytest
import yaml

import cases
import preset_memory
from chart import BUCKET, CHART, ROOT, helm, merged, named, of_kind, pod_specs, refusal, render, settings
from harness import THOROUGH, run_clew
from matrix import with_sample
from schemas import VERSIONS, problems
from network_policy import egress

# Of operators; their schemas are not Kubernetes'.
FOREIGN = {"ServiceMonitor", "PrometheusRule", "ScaledObject", "HTTPRoute", "GRPCRoute"}

SAMPLE = ["single-small", "distributed-large", "every-pod-option", "access", "collector", "routes", "zones", "ipv6"]
VARIANTS = with_sample(cases.CASES, *SAMPLE)


@pytest.mark.parametrize("name", ["single-small", "distributed-large"])
def test_helm_lint(name):
    done = helm("lint", "--strict", str(CHART), values=cases.PRESETS[name])
    assert done.returncode == 0, done.stdout + done.stderr


def test_what_is_generated_is_current():
    for script in ("generate.py", "monitoring/rules.py", "monitoring/dashboards.py"):
        done = subprocess.run([sys.executable, str(ROOT / "helm" / script), "--check"],
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("name", VARIANTS)
@pytest.mark.parametrize("version", VERSIONS)
def test_kubernetes_knows_every_object(name, version):
    objects = render(cases.CASES[name], kubernetes=version)
    checked = 0
    for each in objects:
        if each["kind"] in FOREIGN:
            assert each["metadata"]["name"] and each["spec"]
            continue
        assert not problems(each, version), (each['kind'], each['metadata']['name'])
        checked += 1
    assert checked >= 8
    ids = [(each["kind"], each["metadata"]["name"]) for each in objects]
    assert len(ids) == len(set(ids)), "an object is there twice"


def test_the_api_server_admits_every_object(api_server):
    """With hooks and custom resources, under the restricted pod security standard."""
    namespace = api_server.namespace("tracing")
    names = cases.CASES if THOROUGH else SAMPLE
    objects = {json.dumps(each): each for name in names for each in render(cases.CASES[name])}.values()
    for account in {each["spec"]["serviceAccountName"] for each in of_kind(objects, "Pod")}:
        api_server.request("POST", "api/v1/namespaces/tracing/serviceaccounts", {"metadata": {"name": account}})
    assert not namespace.dry_run(each for each in objects if each["kind"] != "ServiceAccount")


def test_the_schema_check_can_fail():
    bad = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "x"},
           "spec": {"ports": [{"port": "many"}]}}
    for version in VERSIONS:
        assert problems(bad, version)
        assert problems({**bad, "spec": {"prots": []}}, version), "unknown fields are refused"


@pytest.mark.parametrize("name", VARIANTS)
def test_clew_accepts_its_settings(name, tmp_path):
    """Each role with the variables of its container, as far as they are in the manifest."""
    objects = render(cases.CASES[name])
    path = tmp_path / "clew.yaml"
    path.write_text(settings(objects))
    seen = 0
    for owner, spec in pod_specs(objects):
        for container in spec["containers"]:
            arguments = container.get("args", [])
            if arguments[:1] != ["serve"]:
                continue
            role = [each for each in arguments if each.startswith("--role=")]
            env = {each["name"]: each.get("value", "x") for each in container["env"]
                   if each["name"].startswith("CLEW_")}
            variables = {"POD_NAME": owner["metadata"]["name"] + "-0",
                         "POD_IP": "fd00::7" if name.startswith("ipv6") else "10.0.0.7"}
            env = {key: substitute(value, variables) for key, value in env.items()}
            if "CLEW_BUCKET_ACCOUNT_KEY" in env:
                env["CLEW_BUCKET_ACCOUNT_KEY"] = "c2VjcmV0"
            if "CLEW_BUCKET_SSE_CUSTOMER_KEY" in env:
                env["CLEW_BUCKET_SSE_CUSTOMER_KEY"] = base64.b64encode(bytes(32)).decode()
            done = run_clew("config", "--config", str(path), *arguments[2:], env=env)
            assert done.returncode == 0, f"{role}: {done.stderr}"
            seen += 1
    assert seen


def substitute(text, variables):
    for name, value in variables.items():
        text = text.replace(f"$({name})", value)
    return text


REFUSED = {
    "typo": ({"ingster": {}}, "ingster is not allowed"),
    "typo-below": (merged(BUCKET, {"ingester": {"replica": 3}}), "replica is not allowed"),
    "typo-in-resources": ({"single": {"resources": {"request": {}}}}, "request is not allowed"),
    "mode": ({"mode": "scalable"}, "mode"),
    "preset": ({"preset": "huge"}, "preset"),
    "quantity": ({"single": {"persistence": {"size": "ten"}}}, "size"),
    "negative-replicas": (merged(BUCKET, {"querier": {"replicas": 0}}), "replicas"),
    "no-bucket": ({"mode": "distributed"}, "needs a bucket that all pods can reach"),
    "local-bucket": ({"mode": "distributed", "bucket": {"url": "/bucket"}}, "existingClaim"),
    "memory-bucket": ({"mode": "distributed", "bucket": {"url": "memory://"}}, "loses everything"),
    "even-metastore": (merged(BUCKET, {"metastore": {"replicas": 4}}), "Use 3 or 5"),
    "one-metastore": (merged(BUCKET, {"metastore": {"replicas": 1}}), "Use 3 or 5"),
    "two-ingesters": (merged(BUCKET, {"ingester": {"replicas": 2}}), "Use 3 or more"),
    "two-zones": (merged(BUCKET, {"ingester": {"zones": ["a", "b"]}}), "List three zones or more"),
    "uneven-zones": (merged(BUCKET, {"ingester": {"replicas": 4, "zones": ["a", "b", "c"]}}),
                     "a multiple of their number"),
    "two-singles": ({"single": {"replicas": 2}}, "a separate store"),
    "stopped-without-a-volume": ({"stopped": True, "single": {"persistence": {"enabled": False}}},
                                 "would lose its data"),
    "lost-folder": ({"bucket": {"url": "/elsewhere"}}, "lost with the pod"),
    "claim-without-folder": (merged(BUCKET, {"bucket": {"existingClaim": "x"}}), "has to be a directory such as"),
    "keys-without-secret": (merged(BUCKET, {"bucket": {"existingSecret": {"accountKeyKey": "k"}}}),
                            "the name of the secret"),
    "half-a-secret": (merged(BUCKET, {"bucket": {"existingSecret": {
        "name": "s", "accessKeyIdKey": "k"}}}), "set both"),
    "rpc-tls-in-settings": (merged(BUCKET, {"config": {"rpc": {"tls": {"ca_file": "/x"}}}}),
                            "rpc.tls.existingSecret"),
    "access-in-settings": ({"config": {"access": {"file": "/x"}}}, "use access.existingSecret"),
    "sign-on-alone": ({"config": {"access": {"jwt": {"issuer": "https://id.example"}}}},
                      "also set access.existingSecret"),
    "access-without-a-token": ({"access": {"existingSecret": {"name": "s", "tokenKey": ""}}},
                               "set fileKey and tokenKey"),
    "monitor-without-the-token": ({"access": {"existingSecret": {"name": "s"}}, "monitoring": {
        "serviceMonitor": {"enabled": True, "namespace": "elsewhere"}}}, "next to the ServiceMonitor"),
    "public-tls": (merged(BUCKET, {"config": {"server": {"tls": {"cert_file": "/x"}}}}),
                   "server.tls.existingSecret"),
    "clients-without-tls": ({"server": {"tls": {"clientSecret": {"name": "x"}}}}, "need TLS"),
    "nameless-rpc-tls": (merged(BUCKET, {"rpc": {"tls": {
        "serverName": "", "existingSecret": {"name": "s"}}}}), "set serverName"),
    "scaled-ingester": (merged(BUCKET, {"ingester": {"autoscaling": {"enabled": True}}}),
                        "hold data"),
    "inverted-scaling": (merged(BUCKET, {"querier": {"autoscaling": {
        "enabled": True, "minReplicas": 9, "maxReplicas": 3}}}), "greater than maxReplicas"),
    "scaling-by-nothing": (merged(BUCKET, {"querier": {"autoscaling": {
        "enabled": True, "targetCPUUtilizationPercentage": 0}}}), "there is no target"),
    "no-disk": (merged(BUCKET, {"ingester": {"persistence": {"enabled": False}}}), "lose acknowledged spans"),
    "wide-budget": (merged(BUCKET, {"metastore": {"podDisruptionBudget": {"maxUnavailable": 2}}}),
                    "may have no majority"),
    "short-grace": (merged(BUCKET, {"ingester": {"terminationGracePeriodSeconds": 30}}),
                    "Kubernetes kills the process"),
    "long-delay": ({"shutdownDelay": "60s", "single": {"terminationGracePeriodSeconds": 60}},
                   "Kubernetes kills the process"),
    "little-memory": (merged(BUCKET, {"ingester": {"resources": {"limits": {"memory": "512Mi"}}}}),
                      "at least twice"),
    "config-of-the-chart": ({"config": {"http_addr": "x"}}, "the chart sets this itself"),
    "members": (merged(BUCKET, {"config": {"metastore": {"members": ["a:1"]}}}), "sets the members itself"),
    "secret-in-values": (merged(BUCKET, {"config": {"bucket": {"secret_access_key": "x"}}}),
                         "do not put credentials into values"),
    "more-secrets-in-values": (merged(BUCKET, {"config": {"bucket": {"sse_customer_key": "x"}}}),
                               "do not put credentials into values"),
    "token-in-config-map": ({"config": {"querier": {"slo": {"alertmanager_headers": {"Authorization": "Bearer x"}}}}},
                            "Authorization is a credential"),
    "bucket-in-settings": ({"config": {"bucket": {"url": "s3://x"}}}, "use bucket.url"),
    "endpoint-in-settings": (merged(BUCKET, {"config": {"bucket": {"endpoint": "http://x"}}}),
                             "use bucket.endpoint"),
    "typo-in-settings": ({"config": {"compactor": {"retension": {"age": "3d"}}}},
                         "retension is not allowed"),
    "typo-in-a-key": ({"config": {"compactor": {"retention": {"ages": "3d"}}}}, "ages is not allowed"),
    "section-for-a-key": ({"config": {"data_dir": {"x": 1}}}, "data_dir"),
    "word-for-a-duration": ({"config": {"compactor": {"retention": {"age": "soon"}}}}, "retention.age"),
    "no-unit": ({"config": {"compactor": {"retention": {"age": 30}}}}, "retention.age"),
    "unit-of-time-for-a-size": ({"config": {"querier": {"cache_bytes": "5m"}}}, "cache_bytes"),
    "text-for-a-number": ({"config": {"ingester": {"flush": {"spans_max": "many"}}}}, "spans_max"),
    "text-for-a-switch": ({"config": {"querier": {"deletions_enabled": "nope"}}}, "deletions_enabled"),
    "unknown-word": ({"config": {"telemetry": {"log_format": "xml"}}}, "log_format"),
    "number-for-a-list": ({"config": {"distributor": {"cors_origins": 1}}}, "cors_origins"),
    "queries-through-metrics": ({"networkPolicy": {"queryFrom": [{"podSelector": {}}]}},
                                "share port 3200"),
    "long-zone": (merged(BUCKET, {"fullnameOverride": "traces-of-the-whole-company-x", "ingester": {
        "zones": ["a", "b", "northamerica-northeast1-a"]}}), "Kubernetes allows 52"),
    "unknown-rolled-zone": (merged(BUCKET, {"ingester": {
        "zones": ["a", "b", "c"], "rollZones": ["d"]}}), "not in ingester.zones"),
    "datasource-without-tenant": ({"multitenancy": True, "monitoring": {"datasource": {
        "enabled": True}}}, "monitoring.datasource.tenant: set the tenant"),
    "ingress-for-all": ({"ingress": {"query": {"enabled": True}}}, "set at least one host"),
    "route-to-nowhere": ({"gateway": {"query": {"enabled": True}}}, "parentRefs"),
    "collector-without-tenant": ({"multitenancy": True, "collector": {"enabled": True}},
                                 "set the tenant"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_what_cannot_work_is_refused_with_the_reason(name):
    values, reason = REFUSED[name]
    assert reason in refusal(values)


# For each type of a setting: values that people write, right and wrong.
WRITTEN = {
    "compactor.retention.age": ["30d", "1m30s", "250ms", "1.5h", "0", 0, "0s", "2w", "soon", "30", 30, "5x",
                                "-1s", "", True, "30 days", "1h 30m", "2 Hours", "5 MIN"],
    "querier.cache_bytes": ["64MiB", "1GiB", "500kB", "1GB", "10 MiB", 0, 1000, "1000", "1Gi", "512M", "1.5GiB",
                            "1.5 gb", "1_000", "lots", "5m", "5g", -1, "", False],
    "ingester.flush.spans_max": [0, 8, -1, 1.5, "8", "many", "", True],
    "compactor.cpu_share": [1, 0.5, "0.5", "half", -1, True],
    "querier.deletions_enabled": [True, False, "true", "yes", "ON", "nope", 1, 2],
    "telemetry.log_format": ["text", "json", "JSON", "xml", 1],
    "bucket.sse": ["default", "s3", "kms", "kms-dsse", "customer", "aes"],
    "distributor.cors_origins": [[], ["https://a.example"], "https://a.example, https://b.example", [1], 1],
    "node.zone": ["", "a", 1, 1.10, ["a"]],
}


def test_the_schema_rejects_no_setting_that_clew_accepts(tmp_path):
    schema = json.loads((CHART / "values.schema.json").read_text())["properties"]["config"]
    path, caught = tmp_path / "clew.yaml", 0
    for key, values in WRITTEN.items():
        for value in values:
            tree = value
            for part in reversed(key.split(".")):
                tree = {part: tree}
            path.write_text(yaml.safe_dump(tree))
            accepted = run_clew("config", "--config", str(path)).returncode == 0
            fits = jsonschema.Draft7Validator(schema).is_valid(tree)
            assert fits or not accepted, f"{key}: {value!r} is valid"
            caught += not fits
    assert caught >= 20


def test_pod_defaults_reach_every_pod():
    objects = render(cases.CASES["pod-defaults"])
    kinds = set()
    for owner, spec in pod_specs(objects):
        kinds.add(owner["kind"])
        name = owner["metadata"]["name"]
        of_querier = name == "clew-querier"
        assert spec["nodeSelector"] == {"pool": "queries" if of_querier else "observability"}, name
        assert spec["tolerations"] == [{"operator": "Exists"}] and spec["priorityClassName"] == "high", name
        pod = owner if owner["kind"] == "Pod" else owner["spec"]["template"]
        assert pod["metadata"]["annotations"]["team"] == ("search" if of_querier else "tracing"), name
        node = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        zone = [{"key": "topology.kubernetes.io/zone", "operator": "In", "values": [name[-5:]]}]
        zone = zone if "ingester" in name else []
        first, second = node["nodeSelectorTerms"]
        assert first["matchExpressions"] == [{"key": "disk", "operator": "Exists"}, *zone], name
        assert second.get("matchExpressions", []) == zone and second["matchFields"], name
        # Pods of a role still spread over nodes.
        assert ("podAntiAffinity" in spec["affinity"]) == (owner["kind"] not in ("Pod", "Job")), name
    assert kinds == {"StatefulSet", "Deployment", "Job", "Pod"}


def test_full_names_of_services_skip_the_search_domains():
    for values, dots in ((cases.CASES["collector"], "4"), ({"global": {"clusterDomain": "local"}}, "3")):
        for owner, spec in pod_specs(render(values)):
            assert spec["dnsConfig"] == {"options": [{"name": "ndots", "value": dots}]}, owner["metadata"]["name"]
    own = named(render(cases.CASES["every-pod-option"]), "Deployment", "clew-querier")["spec"]["template"]["spec"]
    assert own["dnsConfig"] == cases.POD["dnsConfig"]


def test_hooks_fit_a_quota():
    """A quota on requests and limits admits only containers that have them."""
    objects = render(BUCKET)
    for kind in ("Job", "Pod"):
        for _, spec in pod_specs(of_kind(objects, kind)):
            for container in spec["containers"]:
                for amounts in ("requests", "limits"):
                    assert set(container["resources"][amounts]) == {"cpu", "memory"}, kind
    less = {"requests": {"cpu": "1m", "memory": "16Mi"}}
    objects = render(merged(BUCKET, {"ingester": {"scaleIn": {"resources": less}}}))
    job = named(objects, "Job", "clew-scale-in")["spec"]["template"]["spec"]
    assert job["containers"][0]["resources"]["requests"] == less["requests"]


@pytest.fixture(scope="module")
def notes(tmp_path_factory):
    """Renders the notes of an installation. Helm shows them only with a cluster, so a copy of the chart has
    them as an object."""
    copy = tmp_path_factory.mktemp("chart") / "clew"
    shutil.copytree(CHART, copy)
    (copy / "templates" / "NOTES.txt").rename(copy / "notes.txt")
    (copy / "templates" / "notes.yaml").write_text(
        'kind: Notes\nmetadata: {name: x}\ntext: {{ tpl (.Files.Get "notes.txt") . | toJson }}\n')

    def render_notes(values):
        done = helm("template", "clew", str(copy), values=values)
        assert done.returncode == 0, done.stderr
        return named([each for each in yaml.safe_load_all(done.stdout) if each], "Notes", "x")["text"]
    return render_notes


def test_the_notes_name_values_without_effect(notes):
    text = notes({"ingester": {"replicas": 5}, "querier": {"autoscaling": {"enabled": True}}})
    assert "ingester.replicas, querier.autoscaling have no effect with mode: single" in text
    assert "no effect" not in notes({}) + notes(merged(BUCKET, {"ingester": {"replicas": 5}}))
    resources = {"single": {"resources": {"requests": {"cpu": 1}}}}
    assert "single.resources has no effect with mode: distributed" in notes(merged(BUCKET, resources))


def test_the_notes_say_where_the_image_comes_from(notes):
    assert "make package" in notes({}) and "kind load image-archive dist/clew-" in notes({})
    for values in ({"image": {"registry": "r.example"}}, {"global": {"imageRegistry": "r.example"}}):
        assert "make package" not in notes(values)


def test_releases_have_data_sources_of_their_own():
    """Grafana's sidecar writes the files of all releases into one folder."""
    seen = []
    values = {"monitoring": {"datasource": {"enabled": True}}}
    long = "traces-of-the-whole-company-"
    for release, namespace in (("clew", "clew"), ("clew", "staging"), ("clew", "prod"), ("a", "prod"),
                               (long + "a", long + "a"), (long + "b", long + "a"), (long + "a", long + "b")):
        found = named(render(values, release, namespace), "ConfigMap", f"{full(release)}-datasource")["data"]
        ((file, text),) = found.items()
        source = yaml.safe_load(text)["datasources"][0]
        metrics = yaml.safe_load(text)["datasources"][1]
        assert len(source["uid"]) <= 40 and len(metrics["uid"]) <= 40
        assert source["jsonData"]["serviceMap"]["datasourceUid"] == metrics["uid"]
        seen.append((file, source["uid"], source["name"], metrics["uid"]))
    assert all(len(set(column)) == len(seen) for column in zip(*seen, strict=True)), seen
    assert seen[0] == ("clew.yaml", "clew", "Clew", "clew-metrics")


def full(release):
    """The prefix of the names of a release's objects."""
    return release if "clew" in release else f"{release}-clew"[:40].rstrip("-")


@pytest.mark.parametrize("name", VARIANTS)
def test_pods_are_restricted_and_bounded(name):
    """Beyond the restricted standard: resources, probes, a read-only root, and no token of the API."""
    objects = render(cases.CASES[name])
    for owner, spec in pod_specs(objects):
        where = f"{owner['kind']} {owner['metadata']['name']}"
        pod = spec["securityContext"]
        assert pod.get("runAsUser") == (None if name == "openshift" else 65532), where
        is_collector = owner["metadata"]["labels"]["app.kubernetes.io/component"] == "collector"
        reads_pods = is_collector and cases.CASES[name]["collector"].get("kubernetesAttributes", True)
        assert spec["automountServiceAccountToken"] is reads_pods, where
        ours = [each for each in spec["containers"] if each["name"] != "beside"]
        for container in ours:
            security = container["securityContext"]
            assert security["readOnlyRootFilesystem"] is True, where
            assert container["resources"]["requests"]["cpu"], where
            assert container["resources"]["limits"]["memory"], where
            assert not container["image"].endswith(":latest") and ":" in container["image"], where
            if owner["kind"] not in ("Pod", "Job"):
                assert "livenessProbe" in container and "readinessProbe" in container, where
            names = {port["name"] for port in container.get("ports", [])}
            for probe in ("livenessProbe", "readinessProbe", "startupProbe"):
                if "httpGet" in container.get(probe, {}):
                    assert container[probe]["httpGet"]["port"] in names, where


@pytest.mark.parametrize("name", cases.PRESETS)
def test_every_workload_has_a_budget_a_policy_and_a_service(name):
    objects = render(cases.PRESETS[name])
    for each in of_kind(objects, "Deployment", "StatefulSet"):
        role = each["metadata"]["labels"]["app.kubernetes.io/component"]
        labels = each["spec"]["template"]["metadata"]["labels"]

        def selects(selector, labels=labels):
            return all(labels.get(key) == value for key, value in selector.items())

        policies = [p for p in of_kind(objects, "NetworkPolicy")
                    if selects(p["spec"]["podSelector"]["matchLabels"])]
        assert len(policies) == 1 and policies[0]["spec"]["policyTypes"] == ["Ingress", "Egress"], role
        services = [s for s in of_kind(objects, "Service") if selects(s["spec"]["selector"])]
        assert services, role
        ports = {port["name"] for c in each["spec"]["template"]["spec"]["containers"]
                 for port in c["ports"]}
        for service in services:
            for port in service["spec"]["ports"]:
                assert port["targetPort"] in ports, service["metadata"]["name"]
        if role != "prober":
            budgets = [p for p in of_kind(objects, "PodDisruptionBudget")
                       if selects(p["spec"]["selector"]["matchLabels"])]
            assert len(budgets) == 1 and budgets[0]["spec"]["maxUnavailable"] == 1, role


def test_data_lies_on_claims_that_outlive_the_release():
    objects = render(BUCKET)
    sets = of_kind(objects, "StatefulSet")
    assert {each["metadata"]["name"] for each in sets} == {"clew-metastore", "clew-ingester"}
    for each in sets:
        spec = each["spec"]
        assert spec["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"]
        assert spec["persistentVolumeClaimRetentionPolicy"] == {
            "whenDeleted": "Retain", "whenScaled": "Retain"}
        # Members wait for each other at the first start.
        assert spec["podManagementPolicy"] == "Parallel"
        headless = named(objects, "Service", spec["serviceName"])
        assert headless["spec"]["clusterIP"] == "None"
        assert headless["spec"]["publishNotReadyAddresses"] is True


def test_the_internal_port_is_for_nodes_alone():
    for name in ("distributed-small", "policies"):
        objects = render(cases.CASES[name])
        for policy in of_kind(objects, "NetworkPolicy"):
            for rule in policy["spec"]["ingress"] or []:
                if any(port["port"] == 9095 for port in rule.get("ports", [])):
                    (peer,) = rule["from"]
                    assert peer["podSelector"]["matchLabels"]["app.kubernetes.io/instance"] == "clew"
        for service in of_kind(objects, "Service"):
            ports = {port["port"] for port in service["spec"]["ports"]}
            assert 9095 not in ports or service["spec"]["type"] == "ClusterIP"


# The metastore looks whether the bucket has a cluster already, and backs its catalog up into it.
USES_BUCKET = {"distributor", "metastore", "ingester", "compactor", "querier"}


def test_whoever_uses_the_bucket_may_reach_it():
    objects = render(BUCKET)
    roles = {each["metadata"]["labels"]["app.kubernetes.io/component"]
             for each in of_kind(objects, "Deployment", "StatefulSet")}
    assert {role for role in roles if 443 in egress(objects, role)} == USES_BUCKET
    assert egress(render({"bucket": BUCKET["bucket"]}), "single") == {443}
    for endpoint, port in {"http://minio:9000": 9000, "https://store.example/path": 443,
                           "http://store.example": 80, "https://[::1]:9443/": 9443}.items():
        objects = render(merged(BUCKET, {"bucket": {"endpoint": endpoint}}))
        for role in USES_BUCKET:
            assert egress(objects, role) == {443, port}, endpoint


@pytest.mark.parametrize(("kubernetes", "chosen", "expected"), [
    ("1.30", "", None), ("1.31", "", "PreferClose"), ("1.35", "", "PreferSameZone"), ("1.35", "Any", None)])
def test_senders_stay_in_their_zone(kubernetes, chosen, expected):
    values = merged(BUCKET, {"distributor": {"service": {"trafficDistribution": chosen}}})
    service = named(render(values, kubernetes=kubernetes), "Service", "clew-distributor")
    assert service["spec"].get("trafficDistribution") == expected


def test_own_traces_may_leave():
    values = merged(BUCKET, {"config": {"telemetry": {"otlp_endpoint": "http://collector.obs:4317"}}})
    objects = render(values)
    for role in USES_BUCKET:
        assert 4317 in egress(objects, role), role
    assert 4317 not in egress(objects, "prober")
    peers = [{"namespaceSelector": {"matchLabels": {"name": "obs"}}}]
    objects = render(merged(values, {"networkPolicy": {"telemetryTo": peers}}))
    (rule,) = [each for each in named(objects, "NetworkPolicy", "clew-distributor")["spec"]["egress"]
               if each["ports"][0]["port"] == 4317]
    assert rule["to"] == peers


def test_every_node_may_fetch_the_keys_of_the_identity_provider():
    provider = {"issuer": "https://id.example", "audience": ["traces"], "keys": "https://id.example:8443/keys"}
    values = {"access": {"existingSecret": {"name": "s"}}, "config": {"access": {"jwt": provider}}}
    objects = render(merged(BUCKET, values))
    for role in USES_BUCKET:
        assert 8443 in egress(objects, role), role
    assert 8443 not in egress(objects, "prober")
    assert yaml.safe_load(settings(objects))["access"] == {"file": "/etc/clew-access/access.yaml", "jwt": provider}
    assert 8443 in egress(render(values), "single")


def test_slos_are_a_file_and_their_alerts_may_leave():
    slos = [{"name": "orders", "service": "shop", "target": 99.5}]
    querier = {"slo": {"alertmanagers": ["http://alertmanager.monitoring:9093"]},
               "remote_write": {"url": "https://metrics.example/api/v1/push"}}
    objects = render(merged(BUCKET, {"slos": slos, "config": {"querier": querier}}))
    files = named(objects, "ConfigMap", "clew-config")["data"]
    assert yaml.safe_load(files["slos.yaml"]) == {"slos": slos}
    settings = yaml.safe_load(files["clew.yaml"])["querier"]
    assert settings["slo"] == {"path": "/etc/clew/slos.yaml", **querier["slo"]}
    assert {443, 9093} <= egress(objects, "querier") and 9093 not in egress(objects, "ingester")


def test_the_prober_may_reach_what_it_is_told_to_watch():
    policy = named(render(cases.CASES["prober-from-outside"]), "NetworkPolicy", "clew-prober")
    assert {} in policy["spec"]["egress"]
    policy = named(render({}), "NetworkPolicy", "clew-prober")
    assert {} not in policy["spec"]["egress"]


def test_secrets_come_by_reference_only():
    for name in ("secrets-s3", "secrets-azure", "secrets-gcs"):
        objects = render(cases.CASES[name])
        for owner, spec in pod_specs(objects):
            for container in spec["containers"]:
                for variable in container.get("env", []):
                    is_path = variable["name"].endswith("_FILE") and variable.get("value", "").startswith("/etc/clew-")
                    if ("KEY" in variable["name"] or "TOKEN" in variable["name"]) and not is_path:
                        assert "secretKeyRef" in variable["valueFrom"], owner["metadata"]["name"]
        assert "secret_access_key" not in settings(objects)


def test_whoever_calls_the_internal_port_has_its_certificate():
    objects = render(cases.CASES["rpc-tls"])
    seen = set()
    for owner, spec in pod_specs(objects):
        for container in spec["containers"]:
            arguments = container.get("args", [])
            if arguments[:1] not in (["serve"], ["cluster"]):
                continue
            env = {each["name"]: each.get("value") for each in container["env"]}
            assert env["CLEW_RPC_TLS_SERVER_NAME"] == "clew.prod"
            (mount,) = [each for each in container["volumeMounts"] if each["name"] == "rpc-tls"]
            (volume,) = [each for each in spec["volumes"] if each["name"] == "rpc-tls"]
            assert volume["secret"]["secretName"] == "clew-rpc" and mount["readOnly"]
            paths = {each["path"]: each["key"] for each in volume["secret"]["items"]}
            files = {variable: env[f"CLEW_RPC_TLS_{variable}_FILE"] for variable in ("CA", "CERT", "KEY")}
            assert {kind: paths[file.removeprefix(mount["mountPath"] + "/")]
                    for kind, file in files.items()} == {
                        "CA": "authority", "CERT": "tls.crt", "KEY": "tls.key"}
            seen.add(owner["kind"])
    assert seen == {"StatefulSet", "Deployment", "Job"}
    assert "rpc-tls" not in str(render(merged(BUCKET, {"rpc": {"tls": {"enabled": False}}})))


def test_whoever_calls_clew_has_a_token():
    objects = render(cases.CASES["access"])
    reference = {"name": "clew-access", "key": "token"}
    seen = set()
    for _, spec in pod_specs(objects):
        for container in spec["containers"]:
            env = {each["name"]: each for each in container.get("env", [])}
            if container.get("args", [])[:1] == ["serve"]:
                (volume,) = [each for each in spec["volumes"] if each["name"] == "access"]
                assert volume["secret"]["items"] == [{"key": "users", "path": "access.yaml"}]
            elif container["name"] not in ("scale-in", "rollback-check"):
                assert env["CLEW_TOKEN"]["valueFrom"]["secretKeyRef"] == reference
                seen.add(container["name"])
    assert seen == {"prober", "probe", "collector"}
    assert yaml.safe_load(settings(objects))["access"]["file"] == "/etc/clew-access/access.yaml"
    (monitor,) = of_kind(objects, "ServiceMonitor")
    assert monitor["spec"]["endpoints"][0]["authorization"]["credentials"] == reference
    (text,) = named(objects, "ConfigMap", "clew-datasource")["data"].values()
    for source in yaml.safe_load(text)["datasources"]:
        assert source["jsonData"]["httpHeaderName1"] == "X-Scope-OrgID"
        assert source["jsonData"]["httpHeaderName2"] == "Authorization"
        assert source["secureJsonData"] == {"httpHeaderValue1": "team-a", "httpHeaderValue2": "Bearer ${CLEW_TOKEN}",
                                            "httpHeaderValue3": "tempo", "httpHeaderValue4": "30s"}
        assert source["jsonData"]["httpHeaderName3"] == "X-Clew-Fields"
        assert source["jsonData"]["httpHeaderName4"] == "X-Clew-Max-Age"


def test_zones_have_a_set_each():
    objects = render(cases.CASES["zones"])
    sets = [each for each in of_kind(objects, "StatefulSet") if "ingester" in each["metadata"]["name"]]
    assert [each["spec"]["replicas"] for each in sets] == [2, 2, 2]
    for each, zone in zip(sets, ["eu-1a", "eu-1b", "eu-1c"], strict=True):
        spec = each["spec"]["template"]["spec"]
        env = {e["name"]: e.get("value") for e in spec["containers"][0]["env"]}
        assert env["CLEW_NODE_ZONE"] == zone
        terms = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert terms["nodeSelectorTerms"][0]["matchExpressions"][0]["values"] == [zone]
        assert each["spec"]["selector"]["matchLabels"]["clew.dev/zone"] == zone


def test_zones_are_replaced_one_after_the_other():
    def partitions(values):
        return [each["spec"]["updateStrategy"].get("rollingUpdate", {}).get("partition", 0)
                for each in of_kind(render(values), "StatefulSet")
                if "ingester" in each["metadata"]["name"]]

    assert partitions(cases.CASES["zones"]) == [2, 2, 2]
    assert partitions(cases.CASES["rolled-zone"]) == [1, 0, 1]
    at_once = {"ingester": {"updateStrategy": {"type": "RollingUpdate"}}}
    assert partitions(merged(cases.CASES["zones"], at_once)) == [0, 0, 0]
    assert partitions(BUCKET) == [0], "one StatefulSet replaces one pod after the other"


def test_labels_of_the_chart_stay():
    for each in render(cases.CASES["names-and-labels"]):
        labels = each["metadata"].get("labels", {})
        assert labels.get("app.kubernetes.io/part-of", "clew") == "clew" and "shop" not in str(labels)
        if labels:
            assert labels["owner"] == "us"


def test_services_take_what_clouds_ask_for():
    service = named(render(cases.CASES["every-pod-option"]), "Service", "clew-distributor")["spec"]
    assert service["loadBalancerClass"] == "example.com/internal"
    ports = {port["name"]: port.get("nodePort") for port in service["ports"]}
    assert ports == {"http": 30200, "otlp-grpc": None, "otlp-http": None}


def datasource(objects):
    """The file that provisions Grafana."""
    (text,) = named(objects, "ConfigMap", "clew-datasource")["data"].values()
    return text


def test_a_data_source_names_its_tenant():
    values = cases.CASES["datasource-of-a-tenant"]
    text = datasource(render(values))
    for source in yaml.safe_load(text)["datasources"]:
        assert source["jsonData"]["httpHeaderName1"] == "X-Scope-OrgID"
        assert source["secureJsonData"]["httpHeaderValue1"] == "team-a"


def test_data_sources_ask_for_the_labels_that_are_there():
    """A Prometheus has the metrics of the collector, whose labels are not those of Clew."""
    collectors = datasource(render(cases.CASES["monitoring"]))
    own = datasource(render({"monitoring": {"datasource": {"enabled": True}}}, namespace="clew"))
    compose = (ROOT / "deploy/grafana/provisioning/datasources/clew.yaml").read_text()
    collector = yaml.safe_load((ROOT / "deploy/collector/gateway.yaml").read_text())
    prefix = collector["connectors"]["spanmetrics"]["namespace"].replace(".", "_")
    for text, uid, label in ((collectors, "prometheus", "service_name"), (own, "clew-metrics", "service"),
                             (compose, "clew-metrics", "service")):
        assert set(re.findall(r"traces_\w+_calls_total", text)) == {f"{prefix}_calls_total"}
        sources = {each["uid"]: each for each in yaml.safe_load(text)["datasources"]}
        (traces,) = [each["jsonData"] for each in sources.values() if each["type"] == "tempo"]
        assert traces["serviceMap"] == {"datasourceUid": uid}
        assert traces["tracesToMetrics"]["datasourceUid"] == uid
        assert traces["tracesToMetrics"]["tags"] == [{"key": "service.name", "value": label}]
        (metrics,) = [each for each in sources.values() if each["url"].endswith(":3200/prometheus")]
        assert metrics["type"] == "prometheus" and metrics["jsonData"]["timeInterval"] == "1m"


def test_grafana_looks_a_trace_up_by_its_id_alone():
    """With a shift Grafana sends a range, and may get only the part of a trace that lies in it."""
    chart = datasource(render(cases.CASES["monitoring"]))
    compose = (ROOT / "deploy/grafana/provisioning/datasources/clew.yaml").read_text()
    for text in (chart, compose):
        (source,) = [each for each in yaml.safe_load(text)["datasources"] if each["type"] == "tempo"]
        assert source["jsonData"]["traceQuery"] == {"timeShiftEnabled": False}


@pytest.mark.parametrize("release", ["123456", "1e5", "0x10"])
def test_a_release_may_be_called_like_a_number(release):
    for each in render(BUCKET, release=release):
        assert each["metadata"]["labels"]["app.kubernetes.io/instance"] == release
        selector = each["spec"].get("selector", {}) if each["kind"] in ("Deployment", "StatefulSet") else {}
        for value in selector.get("matchLabels", {}).values():
            assert isinstance(value, str), each["metadata"]["name"]


@pytest.mark.parametrize(("preset", "rate"), [("small", 20_000), ("medium", 100_000), ("large", 500_000)])
def test_presets_are_as_the_page_on_sizing_says(preset, rate):
    """Half of the CPU is free at the measured cost, shards suit the rate, and memory is three times the heads."""
    made = yaml.safe_load((CHART / "presets" / f"{preset}.yaml").read_text())
    zones = json.loads((ROOT / "docs/reference/performance.json").read_text())["parts"]["zones"]
    for role in ("distributor", "ingester", "querier"):
        seconds_per_span = max(zones[way][f"{role}s: CPU s per million spans"] for way in ("log", "auto")) / 1e6
        cpu = made[role]["resources"]["requests"]["cpu"]
        cores = made[role]["replicas"] * (int(cpu[:-1]) / 1000 if cpu.endswith("m") else int(cpu))
        assert rate * seconds_per_span <= 0.5 * cores, role
    assert made["distributor"]["replicas"] >= 3, "each zone needs a distributor"
    ingesters = made["ingester"]["replicas"]
    assert max(ingesters, rate / 10_500) <= made["shards"] <= 4 * ingesters
    units = {"Gi": 1024, "GiB": 1024, "Mi": 1, "MiB": 1}
    for role in ("single", "ingester"):
        limit, heads = (float(text.rstrip("GMiB")) * units[text.lstrip("0123456789")]
                        for text in (made[role]["resources"]["limits"]["memory"], made[role]["headBytes"]))
        assert limit >= 3 * heads, role


@pytest.mark.parametrize("preset", ["small", "medium", "large"])
@pytest.mark.parametrize("component", ["single", *preset_memory.ROLES])
def test_the_memory_limits_of_a_preset_cover_its_settings(preset, component):
    values = preset_memory.load(preset)[component]
    roles = preset_memory.ROLES if component == "single" else (component,)
    assert preset_memory.memory_bound(values, roles) <= preset_memory.memory_limit(values)


@pytest.mark.parametrize("mode", ["single", "distributed"])
@pytest.mark.parametrize(("preset", "indexed", "merged"),
                         [("small", 20_000, 20_000), ("medium", 100_000, 69_000), ("large", 500_000, 265_000)])
def test_compactors_of_a_preset_can_index_all_spans_and_merge_most(mode, preset, indexed, merged):
    objects = render(cases.CASES[f"{mode}-{preset}"])
    compactor = {"jobs_max": 1, "cpu_share": 0.5, **yaml.safe_load(settings(objects)).get("compactor", {})}
    pods = 1 if mode == "single" else named(objects, "Deployment", "clew-compactor")["spec"]["replicas"]
    # The formula and the CPU seconds per million spans of docs/operations/sizing.md.
    assert pods * compactor["jobs_max"] * compactor["cpu_share"] * 0.8 >= (indexed * 0.57 + merged * 7.6) / 1e6


def test_scaling_in_moves_data_first():
    objects = render(merged(cases.CASES["zones"], {"ingester": {"scaleIn": {"always": True}}}))
    job = named(objects, "Job", "clew-scale-in")
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "pre-rollback,pre-upgrade"
    arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
    assert arguments[0] == "cluster" and "scale" in arguments
    assert arguments[-3:] == [f"clew-ingester-eu-1{zone}=2" for zone in "abc"]


def test_monitoring_objects_are_what_operators_look_for():
    objects = render(cases.CASES["monitoring"])
    (rule,) = of_kind(objects, "PrometheusRule")
    alerts = {each["alert"]: each for group in rule["spec"]["groups"] for each in group["rules"]
              if "alert" in each}
    assert "ClewNotReady" not in alerts and "ClewShardLost" in alerts
    assert all(each["labels"]["team"] == "tracing" for each in alerts.values())
    (monitor,) = of_kind(objects, "ServiceMonitor")
    assert monitor["spec"]["jobLabel"] == "app.kubernetes.io/part-of"
    dashboards = [each for each in of_kind(objects, "ConfigMap") if "-dashboard-" in each["metadata"]["name"]]
    assert len(dashboards) == len(list((CHART / "dashboards").glob("*.json"))) >= 7
    assert all(each["metadata"]["labels"]["grafana_dashboard"] == "1" for each in dashboards)
    source = yaml.safe_load(datasource(objects))
    data = source["datasources"][0]
    assert data["type"] == "tempo" and data["url"].startswith("http://clew-querier.tracing.svc")
    assert data["jsonData"]["serviceMap"]["datasourceUid"] == "prometheus"
    assert data["jsonData"]["tracesToLogsV2"]["datasourceUid"] == "loki"
    assert "$__tags" in data["jsonData"]["tracesToMetrics"]["queries"][0]["query"]


def test_alerts_about_the_prober_go_with_it():
    values = merged(cases.MONITORING, {"prober": {"enabled": False}})
    (rule,) = of_kind(render(values), "PrometheusRule")
    names = [each.get("alert", "") for group in rule["spec"]["groups"] for each in group["rules"]]
    assert names and not any(name.startswith("ClewProbe") for name in names)


def test_the_readme_names_every_value():
    text = (CHART / "README.md").read_text()
    for name in ("mode", "ingester.zones", "bucket.existingSecret.name", "prober.interval"):
        assert f"`{name}`" in text
