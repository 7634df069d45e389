"""Which upgrades of a running release the chart accepts, and what it renders for them."""

import functools
import json
import re

import pytest
import yaml

from chart import BUCKET, ROOT, merged, named


@pytest.fixture(scope="module")
def upgrade(new_release):
    """Tries an upgrade of a release that was installed with other values, without changing it."""
    installed = functools.cache(lambda values: new_release().install(json.loads(values)))

    def dry_run(before, values):
        release = installed(json.dumps(before, sort_keys=True))
        release.write_values(values)
        return release.attempt(
            "helm template clew helm/clew --namespace clew --values values.yaml --is-upgrade --dry-run=server")
    return dry_run


def of_upgrade(done, kind, name):
    """An object that an upgrade renders."""
    assert done.returncode == 0, done.stderr
    return named([each for each in yaml.load_all(done.stdout, yaml.CSafeLoader) if each], kind, name)


def refused(done, *told):
    """An upgrade is refused, and the error names the value and the page that has the way."""
    assert done.returncode != 0
    for text in told:
        assert text in done.stderr, done.stderr
    cited = re.findall(r'see \\?"([^"\\]+)\\?" in (docs/\S+?\.md)', done.stderr)
    assert all(f"## {section}\n" in (ROOT / page).read_text() for section, page in cited), done.stderr
    return [section for section, _ in cited]


def hook(done):
    return of_upgrade(done, "Job", "clew-scale-in")["metadata"]["annotations"]["helm.sh/hook"].split(",")


def stopped(values):
    return merged(values, {"stopped": True})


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


def test_a_stopped_release_starts_without_a_hook_and_with_all_its_data(upgrade):
    always = merged(FOUR, {"ingester": {"scaleIn": {"always": True}}})
    assert hook(upgrade(stopped(FOUR), always)) == ["pre-rollback"]
    assert refused(upgrade(stopped(FOUR), BUCKET), "clew-ingester", "all 4 of them")
    assert refused(upgrade(stopped(JOINED), BUCKET), "StatefulSet clew,")


def test_the_members_of_the_metastore_stay(upgrade):
    refused(upgrade(BUCKET, FIVE), "metastore.replicas", "from 3 to 5")
    refused(upgrade(stopped(FOUR), merged(FOUR, FIVE)), "metastore.replicas", "from 3 to 5")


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
    assert upgrade(BUCKET, merged(BUCKET, {"ingester": {"persistence": {"size": "20480Mi"}}})).returncode == 0


ONE = {"bucket": BUCKET["bucket"]}
JOINED = merged(BUCKET, {"single": {"keep": True}})
PLAIN_ZONES = merged(BUCKET, {"ingester": {"replicas": 6}})
ENCRYPTED = merged(BUCKET, {"rpc": {"tls": {"existingSecret": {"name": "clew-rpc"}}}})
AZURE = {"bucket": {"url": "az://traces", "accountName": "a"}}
SHARED = {"bucket": {"url": "/bucket", "existingClaim": "a"}}

CUT_OFF = {
    "one-to-cluster": (ONE, BUCKET, "mode: distributed and single.keep: true"),
    "one-to-cluster-while-it-runs": (ONE, JOINED, "--set stopped=true"),
    "cluster-to-one": (BUCKET, ONE, "runs as a cluster"),
    "joined-cluster-to-one-while-it-runs": (JOINED, ONE, "runs as a cluster"),
    "to-zones": (BUCKET, ZONES, "clew-ingester, and fewer than three"),
    "from-zones": (ZONES, PLAIN_ZONES, "clew-ingester-a, and fewer than three"),
    "other-zones": (ZONES, merged(ZONES, {"ingester": {"zones": ["d", "e", "a"]}}), "clew-ingester-b"),
    "name-of-one": ({}, {"fullnameOverride": "traces"}, "Set fullnameOverride: clew."),
    "name-of-a-cluster": (merged(BUCKET, {"fullnameOverride": "traces"}), BUCKET,
                          "Set fullnameOverride: traces."),
    "chart-name": (BUCKET, merged(BUCKET, {"nameOverride": "traces"}), "Set nameOverride: clew."),
    "own-certificates": (BUCKET, ENCRYPTED, "between generated certificates and your own"),
    "generated-certificates": (ENCRYPTED, BUCKET, "between generated certificates and your own"),
    "certificates-off": (BUCKET, merged(BUCKET, {"rpc": {"tls": {"enabled": False}}}), "turn certificates off"),
    "certificate-name": (ENCRYPTED, merged(ENCRYPTED, {"rpc": {"tls": {"serverName": "x"}}}),
                         "from clew to x"),
    "bucket-of-one": ({}, ONE, "in /var/lib/clew/bucket, and would not find them in s3://traces/prod"),
    "bucket-in-a-secret": (merged(BUCKET, {"configStorageType": "Secret"}),
                           merged(BUCKET, {"bucket": {"url": "s3://traces/dev"}}), "bucket.url"),
    "bucket-account": (AZURE, merged(AZURE, {"bucket": {"accountName": "b"}}), "in az://traces of account b"),
    "bucket-claim": (SHARED, merged(SHARED, {"bucket": {"existingClaim": "b"}}), "in /bucket on PVC b"),
}


@pytest.mark.parametrize("name", CUT_OFF)
def test_a_release_is_not_separated_from_its_data(name, upgrade):
    before, values, told = CUT_OFF[name]
    assert refused(upgrade(before, values), told), "no page has the way"


def test_the_domain_of_the_members_stays(upgrade):
    refused(upgrade(BUCKET, merged(BUCKET, {"global": {"clusterDomain": "other"}})),
            "global.clusterDomain", "Set global.clusterDomain back")


def test_a_stopped_release_can_change_what_its_pods_share(upgrade):
    elsewhere = merged(ENCRYPTED, {"bucket": {"url": "s3://other"}})
    assert upgrade(stopped(FOUR), merged(FOUR, elsewhere)).returncode == 0
    assert upgrade(BUCKET, stopped(elsewhere)).returncode == 0
    # Its disks are as they were.
    assert upgrade(stopped(FOUR), ZONES).returncode != 0
    assert upgrade(stopped(FOUR), merged(FOUR, {"fullnameOverride": "x"})).returncode != 0
    assert upgrade(stopped(FOUR), ONE).returncode != 0


def test_the_same_bucket_in_other_words_is_no_change(upgrade):
    assert upgrade({}, {"bucket": {"url": "file:///var/lib/clew/bucket"}}).returncode == 0


def test_a_zone_may_go_if_the_others_can_take_its_data(upgrade):
    four = merged(BUCKET, {"ingester": {"replicas": 4, "zones": ["a", "b", "c", "d"]}})
    done = upgrade(four, merged(four, {"ingester": {"replicas": 3, "zones": ["a", "b", "c"]}}))
    assert hook(done) == ["pre-rollback", "pre-upgrade"]
    job = of_upgrade(done, "Job", "clew-scale-in")["spec"]["template"]["spec"]["containers"][0]
    assert "clew-ingester-d=0" in job["args"]


def test_other_releases_in_the_namespace_do_not_matter(new_release):
    release = new_release()
    release.run("helm install other helm/clew --namespace clew")
    assert "WARNING" not in release.install(BUCKET).upgrade(BUCKET)


def source(done):
    (text,) = of_upgrade(done, "ConfigMap", "clew-datasource")["data"].values()
    return yaml.safe_load(text)["datasources"][0]


def test_a_data_source_keeps_the_uid_that_people_link_to(upgrade):
    def values(**source):
        return {"monitoring": {"datasource": {"enabled": True, **source}}}
    found = source(upgrade(values(uid="clew", name="Clew"), values()))
    assert (found["uid"], found["name"]) == ("clew", "Clew")
    assert source(upgrade(values(uid="clew"), values(uid="other")))["uid"] == "other"
