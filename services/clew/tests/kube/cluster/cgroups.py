"""The cgroups of the cluster: one below the caller's own in every hierarchy, so that the caller's limits still hold."""

import errno
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from kube.waiting import wait_for

ROOT = Path("/sys/fs/cgroup")
# The default of 1024 is the weight of one process. Beside a build, liveness probes would time out with that.
CLUSTER_CPU_SHARES = 2048
# Pods, against the daemons of the cluster.
POD_CPU_SHARES = 4096


def cgroups_of_process() -> dict[str, str]:
    """The cgroup of this process, by the directory of its hierarchy below `ROOT`."""
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    paths = {name.removeprefix("name=") or "unified": path.lstrip("/") for _, name, path in lines}
    return {hierarchy: path for hierarchy, path in paths.items() if (ROOT / hierarchy).is_dir()}


@contextmanager
def child_cgroups(name: str) -> Iterator[dict[str, Path]]:
    """Creates the cgroups, and removes them once their processes have ended."""
    with ExitStack() as cleanup:
        cgroups = {hierarchy: ROOT / hierarchy / path / name for hierarchy, path in cgroups_of_process().items()}
        for hierarchy, cgroup in cgroups.items():
            cgroup.mkdir()
            cleanup.callback(_remove, cgroup)
            controllers = hierarchy.split(",")
            if "cpuset" in controllers:
                for setting in ("cpuset.cpus", "cpuset.mems"):
                    (cgroup / setting).write_text((cgroup.parent / setting).read_text())
            if "cpu" in controllers:
                (cgroup / "cpu.shares").write_text(str(CLUSTER_CPU_SHARES))
                (cgroup / "k8s.io").mkdir()
                (cgroup / "k8s.io/cpu.shares").write_text(str(POD_CPU_SHARES))
        yield cgroups


def join(cgroups: dict[str, Path]) -> None:
    for cgroup in cgroups.values():
        (cgroup / "cgroup.procs").write_text(str(os.getpid()))


def _remove(cgroup: Path) -> None:
    def removed() -> bool:
        try:
            for directory, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(directory)
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
        return not cgroup.exists()

    wait_for(f"the processes in {cgroup} to end", removed)
