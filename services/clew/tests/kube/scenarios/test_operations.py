"""What happens to a cluster every day loses no span."""

import secrets

import pytest

from kube.client import ClewClient
from kube.kubectl import CommandError
from kube.load import Ledger, Load, export_request, new_traces, spans_of
from kube.release import Release
from kube.waiting import wait_for

pytestmark = pytest.mark.usefixtures("distributed")


def test_install(release: Release, ledger: Ledger) -> None:
    with Load(ledger):
        release.test()


def test_deleted_pod(release: Release, ledger: Ledger) -> None:
    with Load(ledger):
        # One pod gets a second to shut down, and is then killed. The other has all the time it needs.
        for pod, options in (("clew-ingester-1", ["--now"]), ("clew-metastore-0", [])):
            release.kubectl("delete", "pod", pod, *options)
            release.wait_until_healthy()


def test_drained_node(release: Release, ledger: Ledger) -> None:
    kubectl = release.kubectl
    if len({pod["spec"]["nodeName"] for pod in release.pods("ingester")}) < 3:
        pytest.skip("the ingesters need three nodes")
    node = release.pods("ingester")[0]["spec"]["nodeName"]
    with Load(ledger):
        try:
            # On an existing cluster, other pods stay where they are.
            ours = f"--pod-selector=clew.dev/test={kubectl.namespace}"
            kubectl("drain", node, ours, "--delete-emptydir-data", "--force", "--timeout=5m")
            assert node not in {pod["spec"].get("nodeName") for pod in release.pods()}
        finally:
            kubectl("uncordon", node)
        release.wait_until_healthy()


def test_rolling_upgrade(release: Release, ledger: Ledger) -> None:
    before = release.pod_uids()
    with Load(ledger) as load:
        release.upgrade({"podDefaults": {"podAnnotations": {"clew.dev/upgrade": secrets.token_hex(4)}}})
        release.wait_until_healthy()
    assert not before & release.pod_uids()
    assert not load.query_errors


def take_down(release: Release, role: str) -> None:
    """The first pod stays down until it is deleted, because its image does not exist."""
    image = release.pods(role)[0]["spec"]["containers"][0]["image"]
    release.kubectl("set", "image", f"pod/clew-{role}-0", f"clew={image}-missing")
    release.kubectl("wait", f"statefulset/clew-{role}", "--for=jsonpath={.status.readyReplicas}=2", "--timeout=5m")


def test_upgrade_while_a_pod_is_down(release: Release, ledger: Ledger) -> None:
    roles = ("metastore", "ingester")
    change = {role: {"podAnnotations": {"clew.dev/repair": secrets.token_hex(4)}} for role in roles}
    before = release.pod_uids(*roles)
    with Load(ledger):
        on_delete: list[str] = []
        for role in roles:
            take_down(release, role)
            with pytest.raises(CommandError, match=rf"not ready \(clew-{role}-0\)"):
                release.upgrade(change, *on_delete, wait=False)
            on_delete.append(f"--set={role}.updateStrategy.type=OnDelete")

        release.upgrade(change, *on_delete, wait=False)
        release.kubectl("delete", "pod", *(f"clew-{role}-0" for role in roles))
        release.wait_until_healthy()
        assert len(before - release.pod_uids(*roles)) == len(roles)

        release.upgrade(change)
        release.wait_until_healthy()
    assert not before & release.pod_uids(*roles)


def scale_up(release: Release) -> None:
    release.upgrade({"ingester": {"replicas": 4}, "distributor": {"replicas": 3}, "querier": {"replicas": 3}})
    wait_for("replicas on the new ingester", lambda: "clew-ingester-3" in release.nodes_with_replicas(), interval=2)
    release.wait_until_healthy()


def assert_scaled_down(release: Release) -> None:
    # At once: the hook has moved the replicas, before the metastore could miss the pod.
    assert release.nodes_with_replicas() == {"clew-ingester-0", "clew-ingester-1", "clew-ingester-2"}
    release.kubectl("wait", "pod/clew-ingester-3", "pvc/data-clew-ingester-3", "--for=delete", "--timeout=5m")
    release.wait_until_healthy()
    assert [len(release.pods(role)) for role in ("ingester", "distributor", "querier")] == [3, 2, 2]


def test_scaling_up_and_down(release: Release, ledger: Ledger) -> None:
    with Load(ledger):
        scale_up(release)
        release.upgrade({"ingester": {"replicas": 3}, "distributor": {"replicas": 2}, "querier": {"replicas": 2}})
        assert_scaled_down(release)


def test_rollback(release: Release, ledger: Ledger) -> None:
    revision = release.revision()
    with Load(ledger):
        scale_up(release)
        release.roll_back(revision)
        assert_scaled_down(release)


def stored_attributes(client: ClewClient, **attributes: str) -> set[str]:
    """Sends spans with these attributes, and returns the names of those that were stored."""
    traces = new_traces()
    client.export(export_request(traces, service="redacted", **attributes)).json()
    spans = spans_of(client.get(f"/api/v2/traces/{next(iter(traces))}").json())
    return {attribute["key"] for span in spans for attribute in span["attributes"]}


def test_first_redaction_rule_restarts_nothing(release: Release, ledger: Ledger) -> None:
    def stored() -> set[str]:
        return stored_attributes(ledger.client, user="ada", password="secret")

    before = release.pod_uids()
    with Load(ledger):
        assert stored() == {"user", "password"}
        release.upgrade({"redaction": ["drop password"]})
        wait_for("the rule to take effect", lambda: stored() == {"user"}, interval=2)
    assert release.pod_uids() == before
