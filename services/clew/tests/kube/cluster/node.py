"""A node: containerd and a kubelet, with mounts and a host name of their own. All nodes share one network."""

import json
import shlex
import subprocess
from collections.abc import Iterable
from pathlib import Path

from kube.cluster.images import PAUSE_IMAGE
from kube.cluster.sandbox import BRIDGE, GATEWAY, POD_NETWORK
from kube.control_plane import ControlPlane
from kube.daemons import flags

# The kubelet exits unless it finds or can set these values, which hold for the whole machine. It sees plain files.
_KERNEL_SETTINGS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1}
_UNUSED_PLUGINS = [
    "io.containerd.internal.v1.opt",
    "io.containerd.internal.v1.tracing",
    "io.containerd.tracing.processor.v1.otlp",
    *(f"io.containerd.snapshotter.v1.{name}" for name in ("aufs", "btrfs", "devmapper", "zfs")),
]


class Node:
    def __init__(self, number: int, zone: str, state: Path, tools: Path, plane: ControlPlane) -> None:
        self.name = f"node-{number}"
        self._number = number
        self._zone = zone
        self._directory = state / self.name
        self._tools = tools
        self._plane = plane

    def start(self, images: Iterable[Path]) -> None:
        daemons = self._plane.daemons
        containerd = daemons.start(
            f"{self.name}-containerd",
            *("unshare", "--mount", "--uts", "sh", "-ec", f'{self._mount_script()}; exec "$@"', "sh"),
            *("containerd", "--config", self._containerd_config()),
        )
        socket = self._directory / "run/containerd/containerd.sock"
        daemons.wait_for(f"containerd on {self.name}", socket.exists)
        on_node = ["nsenter", "--mount", "--uts", f"--target={containerd}"]
        for image in images:
            load = ["ctr", "--namespace=k8s.io", "images", "import", str(image)]
            subprocess.run([*on_node, *load], check=True, stdout=subprocess.DEVNULL)
        kubelet = flags(
            config=self._kubelet_config(),
            kubeconfig=self._plane.kubeconfig,
            hostname_override=self.name,
            node_ip=GATEWAY,
            node_labels=f"topology.kubernetes.io/zone={self._zone}",
            housekeeping_interval="60s",
        )
        daemons.start(f"{self.name}-kubelet", *on_node, "kubelet", *kubelet)

    def _write(self, name: str, content: str) -> Path:
        path = self._directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
        return path

    def _mount_script(self) -> str:
        mounts = {f"/proc/sys/{name}": self._write(name, f"{value}\n") for name, value in _KERNEL_SETTINGS.items()}
        for target in ("/var/lib", "/var/log", "/run"):
            mounts[target] = self._directory / target.lstrip("/")
            mounts[target].mkdir(parents=True)
        binds = [shlex.join(["mount", "--bind", str(source), target]) for target, source in mounts.items()]
        return "; ".join([*binds, "mount --make-rshared /"])

    def _containerd_config(self) -> Path:
        first, last = (f"10.200.{self._number}.{host}" for host in (2, 250))
        addresses = {"subnet": POD_NETWORK, "gateway": GATEWAY, "rangeStart": first, "rangeEnd": last}
        ipam = {"type": "host-local", "ranges": [[addresses]], "routes": [{"dst": "0.0.0.0/0", "gw": GATEWAY}]}
        bridge = {"type": "bridge", "bridge": BRIDGE, "hairpinMode": True, "ipam": ipam}
        cni = self._write("cni/pods.conflist", json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]}))
        # A closed port on loopback, so that the pull of a missing image fails at once.
        registry = self._write("registries/docker.io/hosts.toml", 'server = "http://127.0.0.1:1"\n')
        return self._write(
            "containerd.toml",
            f"""
            version = 2
            disabled_plugins = {json.dumps(_UNUSED_PLUGINS)}
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "{PAUSE_IMAGE}"
            restrict_oom_score_adj = true
            disable_apparmor = true
            cni = {{bin_dir = "{self._tools}", conf_dir = "{cni.parent}"}}
            registry = {{config_path = "{registry.parents[1]}"}}
            """,
        )

    def _kubelet_config(self) -> Path:
        signals = ("memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available")
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
            "address": GATEWAY,
            "port": 10260 + self._number,
            "healthzPort": 0,
            "authentication": {
                "x509": {"clientCAFile": str(self._plane.authority.certificate)},
                "webhook": {"enabled": False},
            },
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [GATEWAY],
            "clusterDomain": "cluster.local",
            "resolvConf": "",
            "volumePluginDir": "/var/lib/volume-plugins",
            # Changes of ConfigMaps and Secrets reach pods this often.
            "syncFrequency": "20s",
            # The node does not own the machine: it leaves resources, swap, disks and the OOM killer alone.
            "featureGates": {"KubeletInUserNamespace": True},
            "cgroupDriver": "cgroupfs",
            "cgroupsPerQOS": False,
            "enforceNodeAllocatable": [],
            "failSwapOn": False,
            "oomScoreAdj": 0,
            "makeIPTablesUtilChains": False,
            "evictionHard": dict.fromkeys(signals, "0%"),
            "imageGCHighThresholdPercent": 100,
            "localStorageCapacityIsolation": False,
        }
        return self._write("kubelet.json", json.dumps(config))
