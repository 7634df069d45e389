"""Upgrades of a running release: helm asks a server that has the objects of the release."""

import base64
import http.server
import json
import re
import threading

import pytest
import yaml

from chart import BUCKET, CHART, ROOT, helm, merged, named, of_kind, render

GROUPS = {"api/v1": ("ConfigMap", "Secret"), "apis/apps/v1": ("StatefulSet", "Deployment")}


def resources(group):
    return [{"name": f"{kind.lower()}s", "singularName": kind.lower(), "namespaced": True, "kind": kind,
             "verbs": ["get", "list"]} for kind in GROUPS[group]]


class Api:
    """As much of the API of Kubernetes as `lookup` asks for."""

    def __init__(self, objects):
        found = {}
        for group, kinds in GROUPS.items():
            for kind in kinds:
                place = f"/{group}/namespaces/tracing/{kind.lower()}s"
                known = of_kind(objects, kind)
                found[place] = {"kind": f"{kind}List", "apiVersion": group.partition("/")[2], "items": known}
                found |= {f"{place}/{each['metadata']['name']}": each for each in known}

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                path = self.path.partition("?")[0]
                answer = answers(path)
                body = json.dumps(answer or {
                    "kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound",
                    "code": 404}).encode()
                self.send_response(200 if answer else 404)
                self.send_header("content-type", "application/json")
                self.send_header("content-length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        def answers(path):
            if path == "/version":
                return {"major": "1", "minor": "31", "gitVersion": "v1.31.0"}
            if path == "/api":
                return {"kind": "APIVersions", "versions": ["v1"]}
            if path == "/apis":
                version = {"groupVersion": "apps/v1", "version": "v1"}
                return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [
                    {"name": "apps", "versions": [version], "preferredVersion": version}]}
            if path[1:] in GROUPS:
                return {"kind": "APIResourceList", "groupVersion": path[1:].partition("/")[2],
                        "resources": resources(path[1:])}
            return found.get(path)

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self):
        self.server.shutdown()
        self.server.server_close()


@pytest.fixture
def upgrade(tmp_path):
    """Renders an upgrade of a release that was rendered with other values."""
    def render_over(before, values, change=lambda each: None, release="clew"):
        objects = json.loads(json.dumps(render(before, release=release)))
        for each in of_kind(objects, "StatefulSet", "Deployment"):
            change(each)
        for each in of_kind(objects, "Secret"):
            # As a server stores it.
            texts = each.pop("stringData", {}).items()
            each["data"] = {key: base64.b64encode(text.encode()).decode() for key, text in texts}
        api = Api(objects)
        try:
            config = tmp_path / "config"
            config.write_text(yaml.safe_dump({
                "apiVersion": "v1", "kind": "Config", "current-context": "x",
                "clusters": [{"name": "x", "cluster": {"server": api.url}}],
                "contexts": [{"name": "x", "context": {"cluster": "x", "user": ""}}]}))
            return helm("template", release, str(CHART), "--namespace", "tracing", "--dry-run=server",
                        "--is-upgrade", f"--kubeconfig={config}", values=values)
        finally:
            api.close()
    return render_over


def of_upgrade(done, kind, name):
    """An object that an upgrade renders."""
    assert done.returncode == 0, done.stderr
    return named([each for each in yaml.safe_load_all(done.stdout) if each], kind, name)


def refused(done, *told):
    """An upgrade is refused, and the error names the value and the page that has the way."""
    assert done.returncode != 0
    for text in told:
        assert text in done.stderr, done.stderr
    cited = re.findall(r'see \\?"([^"\\]+)\\?" in (docs/\S+?\.md)', done.stderr)
    assert all(f"## {section}\n" in (ROOT / page).read_text() for section, page in cited), done.stderr
    return [section for section, _ in cited]


def hook(done):
    assert done.returncode == 0, done.stderr
    (job,) = [each for each in yaml.safe_load_all(done.stdout) if each and each["kind"] == "Job"]
    return job["metadata"]["annotations"]["helm.sh/hook"].split(",")


def stopped(each):
    each["spec"]["replicas"] = 0


FOUR = merged(BUCKET, {"ingester": {"replicas": 4}})
FIVE = merged(BUCKET, {"metastore": {"replicas": 5}})
ZONES = merged(BUCKET, {"ingester": {"replicas": 6, "zones": ["a", "b", "c"]}})


def test_an_upgrade_needs_the_cluster_only_if_the_number_of_ingesters_changes(upgrade):
    assert hook(upgrade(BUCKET, BUCKET)) == ["pre-rollback"]
    assert hook(upgrade(FOUR, BUCKET)) == ["pre-rollback", "pre-upgrade"]
    # What an earlier, smaller number drained takes replicas again.
    assert hook(upgrade(BUCKET, FOUR)) == ["pre-rollback", "pre-upgrade"]
    assert hook(upgrade(ZONES, merged(ZONES, {"ingester": {"replicas": 3}}))) == [
        "pre-rollback", "pre-upgrade"]
    off = merged(BUCKET, {"ingester": {"scaleIn": {"enabled": False}}})
    assert "scale-in" not in upgrade(FOUR, off).stdout


def test_autoscaling_begins_with_the_pods_that_are_there(upgrade):
    """Without a number Kubernetes would take one, and stop all others, until the autoscaler looks."""
    scaled = merged(BUCKET, {"querier": {"autoscaling": {"enabled": True, "minReplicas": 3, "maxReplicas": 9}}})

    def replicas(number):
        def change(each):
            if each["metadata"]["name"] == "clew-querier":
                each["spec"]["replicas"] = number
        done = upgrade(BUCKET, scaled, change)
        assert done.returncode == 0, done.stderr
        (querier,) = [each for each in yaml.safe_load_all(done.stdout)
                      if each and each["kind"] == "Deployment" and each["metadata"]["name"] == "clew-querier"]
        return querier["spec"]["replicas"]

    assert replicas(7) == 7
    assert replicas(2) == 3
    # Where nothing is there yet, or nobody can be asked, the number is the autoscaler's.
    (fresh,) = [each for each in of_kind(render(scaled), "Deployment") if each["metadata"]["name"] == "clew-querier"]
    assert "replicas" not in fresh["spec"]


def test_a_release_that_was_stopped_can_be_upgraded(upgrade):
    assert hook(upgrade(BUCKET, BUCKET, stopped)) == ["pre-rollback"]


def test_the_members_of_the_metastore_stay(upgrade):
    refused(upgrade(BUCKET, FIVE), "metastore.replicas", "from 3 to 5")
    refused(upgrade(FIVE, BUCKET, stopped), "metastore.replicas", "from 5 to 3")


CHANGED = {
    "preset": (BUCKET, merged(BUCKET, {"preset": "large", "ingester": {"replicas": 3}}),
               "metastore.persistence", "10Gi"),
    "size": (BUCKET, merged(BUCKET, {"ingester": {"persistence": {"size": "50Gi"}}}),
             "ingester.persistence", "clew-ingester"),
    "zone-size": (ZONES, merged(ZONES, {"ingester": {"persistence": {"size": "50Gi"}}}),
                  "ingester.persistence", "clew-ingester-a"),
    "class": (BUCKET, merged(BUCKET, {"global": {"storageClass": "fast"}}),
              "metastore.persistence", "storage class fast"),
    "modes": (BUCKET, merged(BUCKET, {"ingester": {"persistence": {"accessModes": ["ReadWriteOncePod"]}}}),
              "ingester.persistence", "ReadWriteOncePod"),
    "single": ({}, {"single": {"persistence": {"enabled": False}}}, "single.persistence", "to (none)"),
    "labels": (BUCKET, merged(BUCKET, {"ingester": {"persistence": {"labels": {"team": "a"}}}}),
               "ingester.persistence.labels", "kubectl get pvc"),
    "annotations": ({"single": {"persistence": {"annotations": {"backup": "no"}}}}, {},
                    "single.persistence.annotations", '"backup":"no"'),
}


@pytest.mark.parametrize("name", CHANGED)
def test_claims_that_cannot_be_changed_are_refused(name, upgrade):
    before, values, key, told = CHANGED[name]
    done = upgrade(before, values)
    assert done.returncode != 0
    refused(done, key, told, "--cascade=orphan")


def test_the_same_size_in_other_words_is_no_change(upgrade):
    large = merged(BUCKET, {"ingester": {"persistence": {"size": "1024Gi", "storageClass": "fast"}}})
    same = merged(large, {"ingester": {"persistence": {"size": "1Ti"}}})
    assert upgrade(large, same).returncode == 0
    assert upgrade(merged(BUCKET, {"preset": "medium"}), merged(BUCKET, {
        "preset": "medium", "ingester": {"persistence": {"size": "50Gi"}}})).returncode == 0


ONE = {"bucket": BUCKET["bucket"]}
JOINED = merged(BUCKET, {"single": {"keep": True}})
PLAIN_ZONES = merged(BUCKET, {"ingester": {"replicas": 6}})
ENCRYPTED = merged(BUCKET, {"rpc": {"tls": {"existingSecret": {"name": "clew-rpc"}}}})

CUT_OFF = {
    "one-to-cluster": (ONE, BUCKET, "mode: distributed and single.keep: true"),
    "one-to-cluster-while-it-runs": (ONE, JOINED, "--replicas 0"),
    "cluster-to-one": (BUCKET, ONE, "runs as a cluster"),
    "joined-cluster-to-one-while-it-runs": (JOINED, ONE, "runs as a cluster"),
    "to-zones": (PLAIN_ZONES, ZONES, "clew-ingester, and fewer than three"),
    "from-zones": (ZONES, PLAIN_ZONES, "clew-ingester-a, and fewer than three"),
    "other-zones": (ZONES, merged(ZONES, {"ingester": {"zones": ["d", "e", "a"]}}), "clew-ingester-b"),
    "name-of-one": ({}, {"fullnameOverride": "traces"}, "Set fullnameOverride: clew."),
    "name-of-a-cluster": (merged(BUCKET, {"fullnameOverride": "traces"}), BUCKET,
                          "Set fullnameOverride: traces."),
    "chart-name": (BUCKET, merged(BUCKET, {"nameOverride": "traces"}), "Set nameOverride: clew."),
    "certificates-on": (BUCKET, ENCRYPTED, "turn certificates on"),
    "certificates-off": (ENCRYPTED, BUCKET, "turn certificates off"),
    "certificate-name": (ENCRYPTED, merged(ENCRYPTED, {"rpc": {"tls": {"serverName": "x"}}}),
                         "from clew to x"),
    "bucket-of-one": ({}, ONE, "in /var/lib/clew/bucket, and would not find them in s3://traces/prod"),
    "bucket-in-a-secret": (merged(BUCKET, {"configStorageType": "Secret"}),
                           merged(BUCKET, {"bucket": {"url": "s3://traces/dev"}}), "bucket.url"),
}


@pytest.mark.parametrize("name", CUT_OFF)
def test_a_release_is_not_separated_from_its_data(name, upgrade):
    before, values, told = CUT_OFF[name]
    assert refused(upgrade(before, values), told), "no page has the way"
    # Without a cluster to ask, the chart cannot know better.
    assert render(values)


def test_the_domain_of_the_members_stays(upgrade):
    refused(upgrade(BUCKET, merged(BUCKET, {"global": {"clusterDomain": "other"}})),
            "global.clusterDomain", "Set global.clusterDomain back")


def test_a_stopped_release_can_change_what_its_pods_share(upgrade):
    for before, values in ((BUCKET, ENCRYPTED), (ENCRYPTED, BUCKET), ({}, ONE),
                           (BUCKET, merged(BUCKET, {"bucket": {"url": "s3://other"}}))):
        assert upgrade(before, values, stopped).returncode == 0
    # Its disks are as they were.
    assert upgrade(PLAIN_ZONES, ZONES, stopped).returncode != 0
    assert upgrade(BUCKET, merged(BUCKET, {"fullnameOverride": "x"}), stopped).returncode != 0


def test_the_same_bucket_in_other_words_is_no_change(upgrade):
    assert upgrade({}, {"bucket": {"url": "file:///var/lib/clew/bucket"}}).returncode == 0


def test_one_process_joins_a_cluster_and_leaves_it(upgrade):
    done = upgrade(ONE, JOINED, stopped)
    container = of_upgrade(done, "StatefulSet", "clew")["spec"]["template"]["spec"]["containers"][0]
    assert [each for each in container["args"] if "role" in each] == [
        "--role=distributor", "--role=ingester", "--role=querier"]
    assert hook(upgrade(JOINED, JOINED)) == ["pre-rollback"]
    done = upgrade(JOINED, BUCKET)
    assert hook(done) == ["pre-rollback", "pre-upgrade"]
    job = of_upgrade(done, "Job", "clew-scale-in")["spec"]["template"]["spec"]["containers"][0]
    assert job["args"][2:] == ["scale", "clew=0", "clew-ingester=3"]
    # And back: all data has moved to it.
    assert upgrade(JOINED, ONE, stopped).returncode == 0
    assert upgrade(BUCKET, ONE, stopped).returncode != 0


def test_a_zone_may_go_if_the_others_can_take_its_data(upgrade):
    four = merged(BUCKET, {"ingester": {"replicas": 4, "zones": ["a", "b", "c", "d"]}})
    done = upgrade(four, merged(four, {"ingester": {"replicas": 3, "zones": ["a", "b", "c"]}}))
    assert hook(done) == ["pre-rollback", "pre-upgrade"]
    job = of_upgrade(done, "Job", "clew-scale-in")["spec"]["template"]["spec"]["containers"][0]
    assert "clew-ingester-d=0" in job["args"]


def test_other_releases_in_the_namespace_do_not_matter(upgrade):
    def of_another(each):
        each["metadata"]["labels"]["app.kubernetes.io/instance"] = "other"
    assert upgrade(merged(ONE, {"fullnameOverride": "x"}), BUCKET, of_another).returncode == 0


def source(done):
    (text,) = of_upgrade(done, "ConfigMap", "clew-datasource")["data"].values()
    return yaml.safe_load(text)["datasources"][0]


def test_a_data_source_keeps_the_uid_that_people_link_to(upgrade):
    def values(**source):
        return {"monitoring": {"datasource": {"enabled": True, **source}}}
    found = source(upgrade(values(uid="clew", name="Clew"), values()))
    assert (found["uid"], found["name"]) == ("clew", "Clew")
    assert source(upgrade(values(uid="clew"), values(uid="other")))["uid"] == "other"
