"""Fixtures of the deployment tests."""

import os
import pathlib
import shutil

import pytest

from alerting import alertmanager, pager  # noqa: F401
from api_server import ApiServer
from harness import Clew
from helm_release import FEWER_OBJECTS, HelmRelease
from kube.control_plane import ControlPlane

# The controllers that workloads and their PVCs depend on. Without nodes and volumes, the others only use CPU time.
CONTROLLERS = [
    f"{name}-controller"
    for name in ("deployment", "replicaset", "statefulset", "daemonset", "job", "serviceaccount", "resourcequota",
                 "garbage-collector", "persistentvolumeclaim-protection", "ephemeral-volume", "ttl-after-finished",
                 "horizontal-pod-autoscaler")
]


@pytest.fixture(scope="module")
def start():
    """Starts servers, as in the end-to-end tests; closes them whatever happens."""
    started = []

    def start_one(*settings, roles=(), wait=True, run=True, **place):
        server = Clew(settings, None, roles, **place)
        started.append(server)
        return server.start(wait=wait) if run else server

    yield start_one
    for server in started:
        server.close()


@pytest.fixture(scope="session")
def api_server(tmp_path_factory):
    helm = shutil.which("helm4")
    if helm is None:
        missing = pytest.fail if os.environ.get("CI") == "true" else pytest.skip
        missing("the programs of .ci/kubernetes are not on the PATH")
    plane = ControlPlane(tmp_path_factory.mktemp("control-plane"), pathlib.Path(helm).parent, controllers=CONTROLLERS)
    # The servers and Helm would spend a third of their time on garbage collection.
    plane.environment["GOGC"] = "400"
    with plane:
        yield ApiServer(plane)


@pytest.fixture(scope="session")
def new_release(api_server, tmp_path_factory):
    """Makes releases that are not installed yet."""
    def make(helm="helm3", all_objects=False):
        return HelmRelease(api_server, tmp_path_factory.mktemp("release"), helm, {} if all_objects else FEWER_OBJECTS)

    return make
