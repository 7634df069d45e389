"""The chart refuses a rolling update that would cost a raft group its majority, and no other upgrade."""

import pytest

from api_server import eventually
from chart import BUCKET, merged
from helm_release import helms

CHANGE = {"podDefaults": {"podAnnotations": {"changed": "yes"}}}
ON_DELETE = {"ingester": {"updateStrategy": {"type": "OnDelete"}}}


def set_down(release, *down):
    """Plays the kubelet: all other pods of the StatefulSets become ready."""
    release.wait_for_pods()
    expected = {}
    for name, replicas in release.replicas("StatefulSet").items():
        pods = {f"{name}-{ordinal}" for ordinal in range(replicas)}
        expected[name] = len(pods - set(down))
        for pod in pods:
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(pod not in down)}]}
            release.namespace.patch("Pod", f"{pod}/status", {"status": status})

    def ready():
        return {name: each["status"].get("readyReplicas", 0) for name, each in release.objects("StatefulSet").items()}

    eventually("the counts of ready pods", lambda: ready() == expected)


def refusal(release, *values):
    done = release.attempt_upgrade(*values, flags="--dry-run=server")
    return done.stderr if done.returncode else ""


@pytest.fixture(scope="module")
def cluster(new_release):
    return new_release().install(BUCKET)


@pytest.mark.parametrize("role", ["metastore", "ingester"])
def test_an_update_is_refused_while_a_lower_pod_is_down(cluster, role):
    set_down(cluster, f"clew-{role}-1")
    error = refusal(cluster, BUCKET, CHANGE)
    assert f"restart clew-{role}-2 while other pods are not ready (clew-{role}-1)" in error
    assert f"--set {role}.updateStrategy.type=OnDelete" in error


@pytest.mark.parametrize(
    ("down", "change"),
    [
        pytest.param(["clew-ingester-2", "clew-metastore-2"], CHANGE, id="broken-pods-go-first"),
        pytest.param(["clew-ingester-0", "clew-ingester-1"], CHANGE, id="majority-already-lost"),
        pytest.param(["clew-ingester-0"], {**CHANGE, "stopped": True}, id="stop"),
        pytest.param(["clew-ingester-0"], {"metastore": CHANGE["podDefaults"]}, id="another-role"),
        pytest.param(["clew-ingester-0"], {"ingester": {"replicas": 4}}, id="more-ingesters"),
    ],
)
def test_other_upgrades_are_accepted(cluster, down, change):
    set_down(cluster, *down)
    assert not refusal(cluster, BUCKET, change)


def test_five_members_can_spare_two(new_release):
    values = merged(BUCKET, {"metastore": {"replicas": 5}})
    release = new_release().install(values)
    set_down(release, "clew-metastore-0")
    assert not refusal(release, values, CHANGE)
    set_down(release, "clew-metastore-0", "clew-metastore-1")
    assert "without a majority" in refusal(release, values, CHANGE)


@pytest.mark.parametrize("helm", helms("helm4"))
def test_a_zone_waits_for_the_others(new_release, helm):
    values = merged(BUCKET, {"ingester": {"zones": ["a", "b", "c"]}})
    release = new_release(helm).install(values)
    set_down(release, "clew-ingester-b-0")
    release.upgrade(values, CHANGE)
    assert "(clew-ingester-b-0)" in refusal(release, values, CHANGE, {"ingester": {"rollZones": ["a"]}})
    assert not refusal(release, values, CHANGE, {"ingester": {"rollZones": ["b"]}})
    release.upgrade(values, CHANGE, ON_DELETE)


@pytest.mark.parametrize("helm", helms("helm3"))
def test_a_paused_update_resumes_only_with_an_explicit_strategy(new_release, helm):
    release = new_release(helm).install(BUCKET)
    set_down(release, "clew-ingester-0")
    release.upgrade(BUCKET, CHANGE, ON_DELETE)
    assert "(clew-ingester-0)" in refusal(release, BUCKET, CHANGE)
    # The pods still have this template, so going back to it replaces none.
    assert not refusal(release, BUCKET)

    # Kubernetes itself does not wait for the pod that is down.
    release.upgrade(BUCKET, CHANGE, {"ingester": {"updateStrategy": {"type": "RollingUpdate"}}})
    eventually("one ready pod", lambda: release.objects("StatefulSet")["clew-ingester"]["status"]["readyReplicas"] == 1)
