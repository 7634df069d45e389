"""The checks on which all scenarios rely can fail."""

import pytest

from kube.load import Ledger, Load, new_traces
from kube.pod_monitor import PodMonitor
from kube.release import Release
from kube.waiting import wait_for


def test_wrong_spans_and_restarts_are_noticed(release: Release, ledger: Ledger, monitor: PodMonitor) -> None:
    release.install({"mode": "single"})
    ledger.client.otlp_service = ledger.client.query_service = "clew"
    with Load(ledger):
        pass
    stored = ledger.traces
    ledger.traces = stored | new_traces()
    with pytest.raises(AssertionError, match="spans are lost"):
        ledger.verify()
    ledger.traces = dict(list(stored.items())[1:])
    with pytest.raises(AssertionError, match="spans are doubled or unknown"):
        ledger.verify()

    assert not monitor.failures()
    release.upgrade({"prober": {"extraArgs": ["--no-such-flag"]}}, wait=False)
    (pod,) = wait_for("a restart", monitor.failures)
    assert pod.startswith("clew-prober-")
    monitor.expect_failure(pod)
