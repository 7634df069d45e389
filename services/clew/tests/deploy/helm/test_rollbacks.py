"""`helm rollback` renders nothing. It must neither separate a release from its data nor undo the autoscaler's work."""

import re

import pytest

from chart import BUCKET, CHART, merged
from helm_release import documented, helms, released_chart
from migration_values import CLUSTER, ENCRYPTED, ONE, UPGRADES, ZONES

STOPPED = {"stopped": True}
JOINED = merged(CLUSTER, {"single": {"keep": True}})
RELEASED = released_chart("5cf2416")


def roll_back(release, revision, flags=""):
    return release.attempt(f"helm rollback clew {revision} --namespace clew {flags}")


def workloads(release):
    objects = {**release.objects("StatefulSet"), **release.objects("Deployment")}
    return {name: each["spec"] for name, each in objects.items()}


def join_a_cluster(release):
    release.run("kubectl scale statefulset clew --namespace clew --replicas 0")
    flags = "--force-conflicts" if release.helm == "helm4" else ""
    release.upgrade(JOINED, flags=flags)


@pytest.mark.parametrize("helm", helms("helm3"))
def test_a_rollback_to_one_process_fails_before_it_changes_anything(helm, new_release):
    release = new_release(helm).install(ONE)
    join_a_cluster(release)
    before = workloads(release)
    assert roll_back(release, 1).returncode != 0
    assert 'mode is "distributed" now, and "single"' in release.hook_log
    assert workloads(release) == before
    release.run(documented(UPGRADES, "Roll back")[1])
    release.upgrade(CLUSTER)


@pytest.mark.long
def test_a_rollback_across_any_migration_fails(new_release):
    release = new_release().install(CLUSTER)
    release.upgrade(CLUSTER, STOPPED)
    release.run("kubectl delete statefulset clew-ingester --namespace clew --cascade=orphan")
    changes = {"bucket": {"url": "s3://other"}, "ingester": {"persistence": {"size": "50Gi"}}}
    release.upgrade(CLUSTER, ENCRYPTED, ZONES, changes)
    assert roll_back(release, 1).returncode != 0
    differences = re.findall(r'(\S+) is ".*" now', release.hook_log)
    assert sorted(differences) == ["bucket", "ingester.persistence", "ingester.zones", "rpc.tls", "rpc.tls.certificate"]
    assert "scale-in" not in release.hooks


@pytest.mark.long
def test_a_rollback_undoes_other_changes(new_release):
    release = new_release().install(CLUSTER)
    before = workloads(release)
    notes = release.upgrade(CLUSTER, {
        "image": {"tag": "next"}, "bucket": {"endpoint": "https://typo.example"},
        "ingester": {"replicas": 4, "persistence": {"size": "20480Mi"}}})
    assert "WARNING: bucket.endpoint has changed from the provider's to https://typo.example" in notes
    release.run(documented(UPGRADES, "Roll back")[0])
    assert list(release.hooks) == ["rollback-check", "scale-in"]
    assert workloads(release) == before


@pytest.mark.parametrize("helm", helms("helm3"))
def test_a_cluster_outlasts_a_rollback_without_hooks(helm, new_release):
    release = new_release(helm, all_objects=True).install({"bucket": {"url": "s3://traces/prod"}}, chart=RELEASED)
    join_a_cluster(release)
    release.upgrade(CLUSTER)
    sets, volumes = workloads(release), release.volumes()
    assert roll_back(release, 1, "--no-hooks").returncode == 0 and not release.hooks
    for name in ("clew-metastore", "clew-ingester"):
        assert workloads(release)[name] == sets[name]
        assert {name, f"{name}-headless"} < set(release.objects("Service")) and name in release.objects("NetworkPolicy")
    assert "runs as a cluster" in release.attempt_upgrade(ONE).stderr

    release.upgrade(CLUSTER)
    assert workloads(release) == sets and volumes.items() <= release.volumes().items()
    release.run(documented("kubernetes.md", "Uninstall")[0])
    assert not any(release.objects(kind) for kind in ("StatefulSet", "Service", "NetworkPolicy"))


@pytest.mark.parametrize("helm", helms("helm4"))
@pytest.mark.long
def test_zones_outlast_a_rollback_without_hooks(helm, new_release):
    release = new_release(helm).install(CLUSTER)
    release.run("kubectl delete statefulset clew-ingester --namespace clew --cascade=orphan")
    release.upgrade(CLUSTER, ZONES)
    sets = set(release.objects("StatefulSet"))
    assert roll_back(release, 1, "--no-hooks").returncode == 0
    assert set(release.objects("StatefulSet")) == {*sets, "clew-ingester"}
    release.upgrade(CLUSTER, ZONES)
    assert "clew-ingester=0" in release.hooks["scale-in"] and set(release.objects("StatefulSet")) == sets


def test_an_upgrade_repairs_a_rollback_to_smaller_disks(new_release):
    release = new_release().install(CLUSTER)
    release.run("kubectl delete statefulset clew-ingester --namespace clew --cascade=orphan")
    larger = merged(CLUSTER, {"ingester": {"persistence": {"size": "50Gi"}}})
    release.upgrade(larger)
    before = workloads(release)
    assert "Forbidden" in roll_back(release, 1, "--no-hooks").stderr
    release.upgrade(larger)
    assert workloads(release) == before


AUTOSCALED = merged(BUCKET, {
    "distributor": {"autoscaling": {"enabled": True}}, "querier": {"autoscaling": {"enabled": True, "type": "keda"}}})
NEXT = {"image": {"tag": "next"}}


def autoscale(release, replicas):
    for name in ("clew-distributor", "clew-querier"):
        release.namespace.patch("Deployment", f"{name}/scale?fieldManager=autoscaler", {"spec": {"replicas": replicas}})


def autoscaled(release):
    replicas = release.replicas("Deployment")
    return {replicas["clew-distributor"], replicas["clew-querier"]}


@pytest.mark.parametrize("helm", helms("helm3"))
@pytest.mark.parametrize("chart", [CHART, RELEASED], ids=["current", "released"])
def test_upgrades_and_rollbacks_leave_the_number_of_pods_to_the_autoscaler(helm, chart, new_release):
    release = new_release(helm).install(AUTOSCALED, chart=chart)
    autoscale(release, 4)
    release.upgrade(AUTOSCALED, NEXT)
    assert autoscaled(release) == {4}
    autoscale(release, 8)
    assert roll_back(release, 1, "--no-hooks").returncode == 0
    assert autoscaled(release) == {8}


@pytest.mark.parametrize("helm", ["helm3", "helm4"])
@pytest.mark.long
def test_autoscaling_begins_with_the_pods_that_are_there(helm, new_release):
    release = new_release(helm).install(BUCKET, {"distributor": {"replicas": 5}, "querier": {"replicas": 5}})
    for values in ({}, NEXT):
        release.upgrade(AUTOSCALED, values)
        assert autoscaled(release) == {5}
    # From these numbers on, the field leaves the manifest.
    autoscale(release, 2 if helm == "helm3" else 6)
    release.upgrade(AUTOSCALED)
    assert helm == "helm3" or autoscaled(release) == {6}
    autoscale(release, 8)
    assert roll_back(release, 4, "--no-hooks").returncode == 0
    assert autoscaled(release) == {8}
