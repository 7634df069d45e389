"""A single process becomes a cluster with its data, and a rollback cannot take the data away again."""

from dataclasses import replace

import pytest

from kube.kubectl import CommandError
from kube.load import Ledger, Load
from kube.pod_monitor import PodMonitor
from kube.release import Release


def test_from_one_process_to_a_cluster(release: Release, ledger: Ledger, monitor: PodMonitor) -> None:
    kubectl, client = release.kubectl, ledger.client
    release.install({"mode": "single"})
    single_revision = release.revision()
    client.otlp_service = client.query_service = "clew"
    with Load(ledger):
        release.test()
        assert replace(client, token=release.admin_token()).flush().status in (200, 204)

    # Traces are missing until the catalog is restored.
    with Load(ledger, read=False):
        release.clew("catalog", "backup", pod="clew-0")
        release.stop()
        release.upgrade({"mode": "distributed", "single": {"keep": True}}, wait=False)
        kubectl("wait", "pod/clew-metastore-0", "--for=create", "--timeout=5m")
        kubectl("wait", "pod/clew-metastore-0", "--for=jsonpath={.status.phase}=Running", "--timeout=5m")
        release.clew("catalog", "restore")
        release.clew("catalog", "resume")
        release.wait_until_healthy()

    client.otlp_service, client.query_service = "clew-distributor", "clew-querier"
    with Load(ledger):
        release.upgrade({"single": {"keep": False}})
        kubectl("delete", "statefulset/clew", "pvc/data-clew-0", "--ignore-not-found")
        assert release.nodes_with_replicas() == {"clew-ingester-0", "clew-ingester-1", "clew-ingester-2"}
        release.wait_until_healthy()

    pods = release.pod_uids()
    monitor.expect_failure("clew-rollback-check-")
    with Load(ledger):
        with pytest.raises(CommandError, match="clew-rollback-check"):
            release.roll_back(single_revision)
        assert "mode" in kubectl("logs", "job/clew-rollback-check")
        kubectl("delete", "secret", "--selector=owner=helm,name=clew,status=pending-rollback")
        kubectl("delete", "job", "clew-rollback-check")
        release.upgrade({})
        release.test()
    assert release.pod_uids() == pods
