"""The steps of the docs and the advice of the chart keep every volume, even if the values ask to delete volumes."""

import re

import pytest

from api_server import eventually
from chart import merged
from helm_release import documented, helms, released_chart
from migration_values import CLUSTER, ENCRYPTED, MIGRATIONS, ONE, UPGRADES, ZONES


def pods(release):
    return {name: pod["metadata"]["uid"] for name, pod in release.objects("Pod").items()}


@pytest.mark.parametrize("helm", helms("helm3"))
def test_the_advice_for_certificates_keeps_the_volumes(helm, new_release):
    values = merged(CLUSTER, ZONES, {"querier": {"autoscaling": {"enabled": True, "type": "keda"}}})
    values["prober"] = {"enabled": True}
    release = new_release(helm).install(values, ENCRYPTED, chart=released_chart("5cf2416"))
    volumes = release.volumes()
    assert len(volumes) == 6
    (advice,) = re.findall(r"\((helm upgrade .*?)\)", release.attempt_upgrade(values).stderr)
    stop, start = documented(UPGRADES, "Stop a release")
    assert advice == stop.splitlines()[0].replace("--namespace clew", f"--namespace {release.namespace.name}")
    release.run(stop.replace("stopped=true", "stopped=true --force-conflicts") if helm == "helm4" else stop)
    assert not release.objects("ScaledObject"), "KEDA would start the pods again"
    assert not any({**release.replicas("StatefulSet"), **release.replicas("Deployment")}.values())
    assert release.volumes() == volumes

    release.run(start)
    assert release.volumes() == volumes
    assert all(release.replicas("Deployment").values()) and release.objects("ScaledObject")
    # A partition would start the ingesters of a zone from their old template.
    for name, pod in release.objects("Pod").items():
        if "ingester" in name or "metastore" in name:
            secrets = [volume.get("secret", {}).get("secretName") for volume in pod["spec"]["volumes"]]
            assert "clew-rpc-generated" in secrets, name


def test_only_ingesters_that_were_drained_lose_their_volumes(new_release):
    release = new_release().install(CLUSTER, {"ingester": {"replicas": 4}})
    volumes = release.volumes()
    release.upgrade(CLUSTER)
    assert release.hooks["scale-in"][-1] == "clew-ingester=3"
    del volumes["data-clew-ingester-3"]
    release.run("kubectl scale statefulset clew-metastore --namespace clew --replicas 0")
    eventually("the pods to go", lambda: not any(re.search("metastore|ingester-3", name) for name in pods(release)))
    assert release.volumes() == volumes


@pytest.mark.long
def test_one_process_becomes_a_cluster_and_one_process_again(new_release):
    release = new_release("helm4").install(ONE)
    (disk,) = release.volumes().items()
    stop, join, _, leave = documented(MIGRATIONS, "From one process to a cluster")
    release.run(stop)
    release.write_values(CLUSTER, {"single": {"keep": True}})
    release.run(join)
    assert disk in release.volumes().items()
    assert release.replicas("StatefulSet") == {"clew": 1, "clew-metastore": 3, "clew-ingester": 3}
    release.run(leave)
    assert release.hooks["scale-in"][2:] == ["scale", "clew=0", "clew-ingester=3"]
    assert set(release.objects("StatefulSet")) == {"clew-metastore", "clew-ingester"}

    release.upgrade(CLUSTER, {"single": {"keep": True}})
    volumes = release.volumes()
    release.run(documented(UPGRADES, "Stop a release")[0])
    notes = release.upgrade(ONE)
    assert release.volumes() == volumes
    assert "StatefulSet clew-metastore is no longer part of the release" in notes
    # What is left of the cluster is not in the way.
    release.upgrade(ONE)
    release.run(documented(MIGRATIONS, "From a cluster to one process")[-1])
    assert release.replicas("StatefulSet") == {"clew": 1}
    assert set(release.objects("Service")) == {"clew", "clew-headless"}
    assert release.volumes() == {"data-clew-0": volumes["data-clew-0"]}


@pytest.mark.long
def test_zones_are_added_beside_the_running_pods_and_restarted_in_turn(new_release):
    release = new_release("helm4").install(CLUSTER)
    volumes, before = release.volumes(), pods(release)
    release.write_values(CLUSTER, ZONES)
    release.run(documented(MIGRATIONS, "Zones on a running cluster")[0])
    assert volumes.items() < release.volumes().items() and before.items() < pods(release).items()

    release.run(documented(UPGRADES, "Upgrade with zones")[0])
    held_back = [
        name for name, each in release.objects("StatefulSet").items()
        if each["spec"]["updateStrategy"].get("rollingUpdate", {}).get("partition")
    ]
    assert held_back == ["clew-ingester-eu-central-1a", "clew-ingester-eu-central-1b"]


@pytest.mark.long
def test_disks_grow_around_the_running_pods(new_release):
    release = new_release().install(CLUSTER)
    volumes, before = release.volumes(), pods(release)
    # Only a bound PVC can be enlarged, and nothing binds them here.
    _, _, replace = documented(UPGRADES, "Larger disks")[0].partition("\n")
    release.run(replace)
    assert release.volumes() == volumes and pods(release) == before
    ingesters = release.objects("StatefulSet")["clew-ingester"]
    assert ingesters["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] == "50Gi"
    assert "helm.sh/resource-policy" not in ingesters["metadata"]["annotations"], "uninstall would leave it"


@pytest.mark.parametrize("helm", helms("helm4"))
def test_the_released_chart_is_upgraded_and_rolled_back(helm, new_release):
    release = new_release(helm, all_objects=True).install(CLUSTER, chart=released_chart("5cf2416"))
    volumes, sets = release.volumes(), release.replicas("StatefulSet")
    # With this flag, Helm leaves out the defaults of values that are new.
    release.run("helm upgrade clew helm/clew --namespace clew --reuse-values --dry-run=server")
    release.run(documented(UPGRADES, "Upgrade")[0])
    assert not release.hooks
    for each in release.objects("StatefulSet").values():
        assert "helm.sh/resource-policy" not in each["metadata"]["annotations"], "uninstall would leave it"
    # Back to the released chart, and forward again.
    for _ in range(2):
        release.run(documented(UPGRADES, "Roll back")[0])
        assert release.volumes() == volumes and release.replicas("StatefulSet") == sets
    assert "rollback-check" in release.hooks
