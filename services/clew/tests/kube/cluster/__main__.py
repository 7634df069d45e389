"""Runs inside the sandbox: starts the cluster, and then a command that uses it.

    python -m kube.cluster STATE TOOLS COMMAND...

The command gets the chart's values for the bucket in STATE/values.json, which $BUCKET_VALUES names.
"""

import json
import os
import subprocess
import sys
import threading
from pathlib import Path

from kube.cluster import services
from kube.cluster.api import ApiClient
from kube.cluster.images import build_images
from kube.cluster.network_policies import NetworkPolicyController
from kube.cluster.node import Node
from kube.cluster.sandbox import GATEWAY, UnsupportedHostError, isolate
from kube.cluster.volumes import VolumeProvisioner
from kube.control_plane import ControlPlane

ZONES = ("eu-central-1a", "eu-central-1b", "eu-central-1c")


def _schedulable_nodes(api: ApiClient) -> int:
    """A node is tainted until it is ready."""
    return sum(not node["spec"].get("taints") for node in api.get("/api/v1/nodes")["items"])


def _exit_with_failed_controller(failure: threading.ExceptHookArgs) -> None:
    """Otherwise the tests would go on without volumes, or with outdated network policies."""
    threading.__excepthook__(failure)
    os._exit(1)


def main(state: Path, tools: Path, command: list[str]) -> int:
    try:
        isolate(state)
    except UnsupportedHostError as error:
        sys.exit(f"This machine cannot run the test cluster: {error}")
    threading.excepthook = _exit_with_failed_controller
    # The daemons are never stopped: they end with the sandbox.
    plane = ControlPlane(state, tools, GATEWAY)
    plane.start()
    services.start_s3(plane.daemons, state)
    services.start_scheduler(plane)
    images = build_images(state / "images", [Path(os.environ[name]) for name in ("CLEW_BINARY", "CLEW_LOADTEST")])
    nodes = [Node(number, zone, state, tools, plane) for number, zone in enumerate(ZONES, start=1)]
    for node in nodes:
        node.start(images)
    api = ApiClient(plane)
    plane.daemons.wait_for("the nodes", lambda: _schedulable_nodes(api) == len(nodes))
    services.start_proxy(plane, state, nodes[0].name)
    services.start_dns(plane, state)
    VolumeProvisioner(api, state / "volumes").start()
    NetworkPolicyController(api).start()
    values = state / "values.json"
    values.write_text(json.dumps(services.create_bucket(plane.daemons, "traces")))
    return subprocess.run(command, env=os.environ | plane.environment | {"BUCKET_VALUES": str(values)}).returncode


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
