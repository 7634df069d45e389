"""Notices failed containers, also in pods that are gone by the end of a test."""

import subprocess
from pathlib import Path

from kube.kubectl import Kubectl

_FIELDS = (
    ".metadata.name",
    ".spec.restartPolicy",
    ".status.phase",
    ".status.containerStatuses[*].restartCount",
    ".status.containerStatuses[*].lastState",
)


class PodMonitor:
    def __init__(self, kubectl: Kubectl, directory: Path) -> None:
        self._path = directory / "pods.log"
        self._expected: tuple[str, ...] = ()
        line = "|".join(f"{{{field}}}" for field in _FIELDS) + r'{"\n"}'
        with self._path.open("w") as output:
            command = kubectl.command("get", "pods", "--watch", f"--output=jsonpath={line}")
            self._watch = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output)

    def close(self) -> None:
        self._watch.kill()
        self._watch.wait()

    def expect_failure(self, name_prefix: str) -> None:
        self._expected += (name_prefix,)

    def failures(self) -> dict[str, str]:
        """By pod: containers that restarted, and attempts of hooks that failed."""
        if self._watch.poll() is not None:
            raise RuntimeError("the watch of the pods has ended, so a restart may have been missed")
        failures = {}
        *lines, _unfinished = self._path.read_text().split("\n")
        for line in lines:
            name, restart_policy, phase, restarts, last_state = line.split("|", maxsplit=len(_FIELDS) - 1)
            if any(map(int, restarts.split())):
                failures[name] = f"restarted after {last_state}"
            elif restart_policy == "Never" and phase == "Failed":
                failures[name] = "failed"
        return {name: failure for name, failure in failures.items() if not name.startswith(self._expected)}
