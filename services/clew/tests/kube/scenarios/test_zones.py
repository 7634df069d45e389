"""A running cluster gets a StatefulSet per zone, and is then upgraded zone by zone."""

import pytest

from kube.kubectl import Kubectl
from kube.load import Ledger, Load
from kube.release import Release

ZONE_LABEL = "topology.kubernetes.io/zone"


def zones_of_nodes(kubectl: Kubectl) -> dict[str, str]:
    nodes = kubectl.list_objects("nodes", ZONE_LABEL)
    return {node["metadata"]["name"]: node["metadata"]["labels"][ZONE_LABEL] for node in nodes}


@pytest.fixture(scope="module")
def zones(kubectl: Kubectl) -> list[str]:
    zones = sorted(set(zones_of_nodes(kubectl).values()))
    if len(zones) < 3:
        pytest.skip(f"the nodes need three values of {ZONE_LABEL}")
    return zones[:3]


def test_zones(zones: list[str], distributed: None, release: Release, ledger: Ledger) -> None:
    def ingesters() -> dict[str, str]:
        return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in release.pods("ingester")}

    zone_of_pod = {f"clew-ingester-{zone}-0": zone for zone in zones}
    with Load(ledger):
        old_pods = sorted(ingesters())
        release.kubectl("delete", "statefulset", "clew-ingester", "--cascade=orphan")
        release.upgrade({"ingester": {"zones": zones}})
        for pod in old_pods:
            release.clew("cluster", "drain", pod)
            release.kubectl("delete", "pod", pod)
        release.wait_until_healthy()

    zone_of_node = zones_of_nodes(release.kubectl)
    placement = {pod["metadata"]["name"]: zone_of_node[pod["spec"]["nodeName"]] for pod in release.pods("ingester")}
    assert placement == zone_of_pod
    status = release.status()
    assert zone_of_pod.items() <= {node["node"]: node["zone"] for node in status["nodes"]}.items()
    for shard in status["shards"]:
        assert {replica["node"] for replica in shard["replicas"]} == zone_of_pod.keys()

    with Load(ledger):
        before = ingesters()
        release.upgrade({"ingester": {"podAnnotations": {"clew.dev/upgrade": "1"}}})
        assert ingesters() == before
        for pod, zone in zone_of_pod.items():
            release.upgrade({}, f"--set=ingester.rollZones={{{zone}}}")
            after = ingesters()
            assert [name for name in before if before[name] != after.get(name)] == [pod]
            release.wait_until_healthy()
            before = ingesters()
