"""Every module of scenarios has a release of its own, in a new namespace under the restricted pod security standard."""

import secrets
from collections.abc import Generator, Iterator
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from kube import Manifest
from kube.client import ClewClient, ClusterIpResolver, PortForwardResolver
from kube.kubectl import Helm, Kubectl
from kube.load import Ledger
from kube.pod_monitor import PodMonitor
from kube.release import ROLES, Release, merged


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--context", required=True)
    parser.addoption("--values", required=True, type=Path)
    parser.addoption("--helm", required=True)
    parser.addoption("--port-forward", action="store_true")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Function) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    release = item.funcargs.get("release")
    if report.failed and report.when != "teardown" and isinstance(release, Release):
        report.sections.append(("Pods", release.describe()))
    return report


@pytest.fixture(scope="module")
def kubectl(pytestconfig: pytest.Config) -> Iterator[Kubectl]:
    namespace = f"clew-test-{secrets.token_hex(3)}"
    kubectl = Kubectl(pytestconfig.option.context, namespace)
    kubectl("create", "namespace", namespace)
    try:
        kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
        yield kubectl
    finally:
        # A namespace with pods would take half of their grace period to go.
        kubectl("delete", "statefulsets,deployments,replicasets,jobs", "--all", "--cascade=orphan")
        kubectl("delete", "pods", "--all", "--now")
        kubectl("delete", "namespace", namespace, "--timeout=5m")


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("release")


@pytest.fixture(scope="module")
def monitor(kubectl: Kubectl, directory: Path) -> Iterator[PodMonitor]:
    with closing(PodMonitor(kubectl, directory)) as monitor:
        yield monitor


@pytest.fixture(scope="module")
def release(pytestconfig: pytest.Config, kubectl: Kubectl, directory: Path, monitor: PodMonitor) -> Release:
    """Not installed yet."""
    given = yaml.safe_load(pytestconfig.option.values.read_text())
    resources = {"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": "3Gi"}}
    defaults: Manifest = {role: {"resources": resources} for role in ROLES}
    # So that spans are in memory, on their way to the bucket, and in the bucket during every scenario.
    defaults["config"] = {"ingester": {"flush": {"age_target": "20s", "age_max": "20s"}}}
    own = {
        "bucket": {"url": f"{given['bucket']['url'].rstrip('/')}/{kubectl.namespace}"},
        "global": {"commonLabels": {"clew.dev/test": kubectl.namespace}},
    }
    helm = Helm(pytestconfig.option.helm, kubectl.context, kubectl.namespace)
    return Release(kubectl, helm, merged(merged(defaults, given), own), directory)


@pytest.fixture(scope="module")
def ledger(pytestconfig: pytest.Config, kubectl: Kubectl) -> Iterator[Ledger]:
    resolver = PortForwardResolver(kubectl) if pytestconfig.option.port_forward else ClusterIpResolver(kubectl)
    with closing(resolver):
        yield Ledger(ClewClient(resolver))


@pytest.fixture(scope="module")
def distributed(release: Release) -> None:
    # The value with which a wrong step would destroy the most.
    release.install({"mode": "distributed", "ingester": {"persistence": {"whenScaled": "Delete"}}})
    release.wait_until_healthy()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Function) -> Generator[None]:
    """In no scenario may a container restart, or a hook need a second attempt."""
    yield
    monitor = item.funcargs["monitor"]
    assert isinstance(monitor, PodMonitor)
    failures = monitor.failures()
    assert not failures, f"containers have failed: {failures}"
