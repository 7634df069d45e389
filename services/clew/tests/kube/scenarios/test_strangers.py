"""A cluster of the last chart without certificates gets them while it runs. Then other pods can only send and read."""

import json
import secrets

import pytest
import yaml

from kube import REPOSITORY
from kube.kubectl import CommandError
from kube.load import Ledger, Load
from kube.pod_monitor import PodMonitor
from kube.release import Release
from kube.waiting import wait_for

RELEASED_CHART = REPOSITORY / "services/clew/tests/releases/5cf2416/chart.tgz"
CLUSTER_STATUS = ("cluster", "status", "--addr=clew-metastore:9095")


def as_stranger(release: Release, *arguments: str) -> str:
    """Runs `clew` in a pod that is no part of the release. Raises `CommandError` with its log if it fails."""
    name = f"stranger-{secrets.token_hex(3)}"
    server = release.pods("querier")[0]["spec"]["containers"][0]
    container = {key: server[key] for key in ("image", "imagePullPolicy", "securityContext")}
    overrides = {"spec": {"enableServiceLinks": False, "containers": [{"name": name, "args": arguments, **container}]}}
    options = (f"--image={server['image']}", "--restart=Never", f"--overrides={json.dumps(overrides)}")
    release.kubectl("run", name, *options)

    def last_phase() -> str | None:
        phase = release.kubectl("get", "pod", name, "--output=jsonpath={.status.phase}", quiet=True)
        return phase if phase in ("Succeeded", "Failed") else None

    phase = wait_for(f"the end of {name}", last_phase)
    log = release.kubectl("logs", name)
    if phase == "Failed":
        raise CommandError(log)
    return log


@pytest.fixture(scope="module")
def released(release: Release, monitor: PodMonitor) -> None:
    """Without network policies, which not every network enforces."""
    monitor.expect_failure("stranger-")
    version = yaml.safe_load((REPOSITORY / "helm/clew/Chart.yaml").read_text())["appVersion"]
    # The nodes have only today's image, which has to be told what that release did by itself.
    plaintext = [{"name": "CLEW_RPC_TLS_ALLOW_PLAINTEXT", "value": "true"}]
    options = (f"--set=image.tag={version}", f"--set-json=global.extraEnv={json.dumps(plaintext)}")
    release.install({"mode": "distributed", "networkPolicy": {"enabled": False}}, *options, chart=str(RELEASED_CHART))
    release.wait_until_healthy()


@pytest.mark.usefixtures("released")
def test_two_upgrades_keep_strangers_out(release: Release, ledger: Ledger) -> None:
    assert "clew-ingester-0" in as_stranger(release, *CLUSTER_STATUS)
    with Load(ledger):
        for is_still_open in (True, False):
            release.upgrade({})
            release.wait_until_healthy()
            assert ("run the same helm upgrade again" in release.helm("get", "notes", "clew")) == is_still_open
        release.test()
    with pytest.raises(CommandError, match="clew-metastore:9095"):
        as_stranger(release, *CLUSTER_STATUS)

    api = f"--url=http://clew-querier.{release.kubectl.namespace}:3200"
    as_stranger(release, "probe", "--once", "--otlp-url=http://clew-distributor:4318", api)
    deletion = ("delete", f"--trace-id={next(iter(ledger.traces))}", api)
    with pytest.raises(CommandError, match="401"):
        as_stranger(release, *deletion)
    ledger.verify()
    assert "deleted" in as_stranger(release, *deletion, f"--token={release.admin_token()}")
