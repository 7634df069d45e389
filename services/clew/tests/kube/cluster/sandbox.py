"""The namespaces around the cluster. They keep it from reaching the network, and from changing the machine.

When their first process ends, the kernel ends all others, and removes the mounts and the network with them.
"""

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from kube.cluster import cgroups
from kube.control_plane import SERVICE_NETWORK

BRIDGE = "cni0"
# The address of the bridge. The control plane, the kubelets, DNS and S3 all listen on it.
GATEWAY = "10.200.0.1"
POD_NETWORK = "10.200.0.0/16"


class UnsupportedHostError(Exception):
    pass


def run_in_sandbox(state: Path, tools: Path, command: Sequence[str]) -> int:
    """Starts the cluster in new namespaces, runs the command there, and returns its exit status."""
    # No proxy, credential or kubeconfig of the caller gets in.
    environment = {
        name: value for name, value in os.environ.items() if name in ("TERM", "CI") or name.startswith("CLEW_")
    }
    environment |= {
        "PATH": f"{tools}:{os.environ['PATH']}:/usr/sbin:/sbin",
        "PYTHONPATH": str(Path(__file__).parents[2]),
        "PYTHONDONTWRITEBYTECODE": "1",
        "LANG": "C.UTF-8",
        "TMPDIR": str(state),
    }
    unshare = ["unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--mount-proc", "--kill-child"]
    # The first process inherits the shims of containerd, and a shell reaps them.
    init = ["bash", "-c", '"$@"; exit', "init"]
    with cgroups.child_cgroups(state.name) as created:
        (state / "cgroups.json").write_text(json.dumps(created, default=str))
        cluster = [sys.executable, "-m", "kube.cluster", str(state), str(tools), *command]
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", *unshare, *init, *cluster],
            env=environment,
            preexec_fn=lambda: cgroups.join(created),
        )
        try:
            return process.wait()
        finally:
            process.kill()
            process.wait()


def isolate(state: Path) -> None:
    """Sets up the new namespaces from inside."""
    if os.getppid() != 1 or any(cgroups.cgroups_of_process().values()):
        raise RuntimeError("refusing to change mounts and the network outside of the sandbox")
    _mount_file_systems(state)
    _create_network()


def _run(*command: str | Path) -> None:
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode != 0:
        raise UnsupportedHostError(f"`{' '.join(map(str, command))}` failed: {done.stderr.strip()}")


def _mount_file_systems(state: Path) -> None:
    """Makes the root file system and the kernel's settings read-only, except for what belongs to the cluster."""
    _run("mount", "--bind", state, state)

    staging = state / "cgroups"
    staging.mkdir()
    _run("mount", "-t", "tmpfs", "tmpfs", staging)
    for hierarchy, cgroup in json.loads((state / "cgroups.json").read_text()).items():
        (staging / hierarchy).mkdir()
        _run("mount", "--bind", cgroup, staging / hierarchy)
    _run("umount", "--recursive", "/sys")
    _run("mount", "-t", "sysfs", "-o", "ro", "sysfs", "/sys")
    _run("mount", "--move", staging, cgroups.ROOT)

    _run("mount", "--bind", "/proc/sys", "/proc/sys")
    _run("mount", "--bind", "/proc/sys/net", "/proc/sys/net")
    _run("mount", "-o", "remount,bind,ro", "/proc/sys")
    _run("mount", "--bind", "/dev/null", "/dev/kmsg")
    (state / "resolv.conf").write_text(f"nameserver {GATEWAY}\n")
    _run("mount", "--bind", state / "resolv.conf", "/etc/resolv.conf")
    _run("mount", "-t", "tmpfs", "tmpfs", "/run")
    _run("mount", "-o", "remount,bind,ro", "/")


def _create_network() -> None:
    """One bridge, and no default route."""
    _run("ip", "link", "set", "lo", "up")
    # Without an address of its own, a bridge takes the lowest of its ports, and pods lose their gateway as it changes.
    _run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "type", "bridge")
    _run("ip", "address", "add", f"{GATEWAY}/16", "dev", BRIDGE)
    _run("ip", "link", "set", BRIDGE, "up")
    _run("ip", "route", "add", SERVICE_NETWORK, "dev", BRIDGE)
    for setting in ("ipv4/ip_forward", "bridge/bridge-nf-call-iptables"):
        Path("/proc/sys/net", setting).write_text("1")
    # Pods and Services need these features of the kernel later, when their absence would be hard to see.
    _run("ip", "link", "add", "probe", "type", "veth")
    _run("ip", "link", "delete", "probe")
    _run("nft", "list", "ruleset")
