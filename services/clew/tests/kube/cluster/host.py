"""What the cluster needs from the machine that it runs on."""

import os
import shutil
from pathlib import Path

PROGRAMS = {
    "cc": "gcc",
    "curl": "curl",
    "mount": "mount",
    "nsenter": "util-linux",
    "openssl": "openssl",
    "setpriv": "util-linux",
    "strip": "binutils",
    "unshare": "util-linux",
}
CGROUP_CONTROLLERS = {"cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "pids"}


def unmet_requirements(proc: Path = Path("/proc")) -> list[str]:
    """The reasons why this machine cannot run the cluster."""
    if not (proc / "self/cgroup").exists():
        return ["it needs Linux with cgroups"]
    reasons = []
    if os.geteuid() != 0:
        reasons.append("it needs root, to create namespaces and cgroups")
    hierarchies = [line.split(":")[1] for line in (proc / "self/cgroup").read_text().splitlines()]
    if missing := CGROUP_CONTROLLERS - set(",".join(hierarchies).split(",")):
        reasons.append(f"it needs cgroup v1, which has no controller for {', '.join(sorted(missing))} here")
    if "overlay" not in (proc / "filesystems").read_text().split():
        reasons.append("it needs overlayfs (modprobe overlay)")
    if not (proc / "sys/net/bridge").exists():
        reasons.append("it needs netfilter on bridges (modprobe br_netfilter)")
    reasons += [f"it needs {name} (package {package})" for name, package in PROGRAMS.items() if not shutil.which(name)]
    return reasons
