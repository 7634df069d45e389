"""A release of the chart, with the commands of docs/operations/kubernetes*.md."""

import base64
import json
from pathlib import Path

from kube import REPOSITORY, Manifest
from kube.kubectl import CommandError, Helm, Kubectl
from kube.waiting import wait_for

NAME = "clew"
CHART = str(REPOSITORY / "helm/clew")
WAIT = ("--wait", "--timeout=10m")
ROLES = ("single", "metastore", "ingester", "distributor", "compactor", "querier")


def merged(base: Manifest, changes: Manifest) -> Manifest:
    result = dict(base)
    for key, value in changes.items():
        result[key] = merged(base.get(key, {}), value) if isinstance(value, dict) else value
    return result


def selector(*roles: str) -> str:
    return f"app.kubernetes.io/instance={NAME},app.kubernetes.io/component in ({','.join(roles or ROLES)})"


def _is_ready(workload: Manifest) -> bool:
    counts = ["replicas", "readyReplicas"]
    # The StatefulSet of a zone may be waiting for its turn to be updated.
    if workload["kind"] == "Deployment":
        counts.append("updatedReplicas")
    return all(workload["status"].get(count, 0) == workload["spec"]["replicas"] for count in counts)


class Release:
    """Changes of values add up, as in a user's `values.yaml`."""

    def __init__(self, kubectl: Kubectl, helm: Helm, values: Manifest, directory: Path) -> None:
        self.kubectl = kubectl
        self.helm = helm
        self._file = directory / "values.yaml"
        self._values = values

    def install(self, changes: Manifest, *options: str, chart: str = CHART) -> None:
        self.helm("install", NAME, chart, self._values_option(changes), *options, *WAIT)

    def upgrade(self, changes: Manifest, *options: str, wait: bool = True) -> None:
        self.helm("upgrade", NAME, CHART, self._values_option(changes), *options, *(WAIT if wait else ()))

    def roll_back(self, revision: int) -> None:
        self.helm("rollback", NAME, str(revision), *WAIT)
        self._values = json.loads(self.helm("get", "values", NAME, "--output=json"))

    def stop(self) -> None:
        self.helm("upgrade", NAME, CHART, "--reset-then-reuse-values", "--set=stopped=true")
        self.kubectl("wait", "pod", "--for=delete", "--timeout=5m", f"--selector={selector()}")

    def test(self) -> None:
        self.helm("test", NAME, "--logs")

    def admin_token(self) -> str:
        encoded = self.kubectl("get", "secret", f"{NAME}-admin-token", "--output=jsonpath={.data.token}")
        return base64.b64decode(encoded).decode()

    def revision(self) -> int:
        return int(json.loads(self.helm("status", NAME, "--output=json"))["version"])

    def clew(self, *arguments: str, pod: str = "clew-metastore-0") -> str:
        return self.kubectl("exec", pod, "--", "/usr/bin/clew", *arguments)

    def pods(self, *roles: str) -> list[Manifest]:
        """Those that are not terminating."""
        pods = self.kubectl.list_objects("pods", selector(*roles))
        return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]

    def pod_uids(self, *roles: str) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods(*roles)}

    def claim_uids(self) -> set[str]:
        claims = self.kubectl.list_objects("persistentvolumeclaims")
        return {claim["metadata"]["uid"] for claim in claims if "deletionTimestamp" not in claim["metadata"]}

    def status(self) -> Manifest:
        command = ["exec", "clew-metastore-0", "--", "/usr/bin/clew", "cluster", "status", "--json"]
        return dict(json.loads(self.kubectl(*command, quiet=True)))

    def nodes_with_replicas(self) -> set[str]:
        return {replica["node"] for shard in self.status()["shards"] for replica in shard["replicas"]}

    def wait_until_healthy(self) -> None:
        """Until all pods are ready, and every shard is `ok` with no replica on the move."""

        def healthy() -> bool:
            if not all(map(_is_ready, self.kubectl.list_objects("statefulsets,deployments"))):
                return False
            try:
                shards = self.status()["shards"]
            except CommandError:
                return False
            return bool(shards) and all(shard["healthy"] and shard["settled"] for shard in shards)

        wait_for("ready pods and healthy shards", healthy, interval=2)

    def describe(self, log_lines: int = 25) -> str:
        """For the report of a failed test."""
        commands = [["get", "pods,pvc", "--output=wide"], ["events", "--types=Warning"]]
        for pod in self.kubectl.list_objects("pods"):
            logs = ["logs", f"--tail={log_lines}", pod["metadata"]["name"]]
            commands.append(logs)
            if any(container["restartCount"] for container in pod["status"].get("containerStatuses", [])):
                commands.append([*logs, "--previous"])
        sections = []
        for command in commands:
            try:
                sections.append(f"$ kubectl {' '.join(command)}\n{self.kubectl(*command, quiet=True)}")
            except CommandError as error:
                sections.append(str(error))
        return "\n".join(sections)

    def _values_option(self, changes: Manifest) -> str:
        self._values = merged(self._values, changes)
        self._file.write_text(json.dumps(self._values))
        return f"--values={self._file}"
