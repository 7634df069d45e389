"""The servers that a cloud runs beside the nodes: the scheduler, kube-proxy, DNS and S3."""

import json
import subprocess
from pathlib import Path

from kube import Manifest
from kube.cluster.sandbox import GATEWAY, POD_NETWORK
from kube.control_plane import CONTEXT, ControlPlane
from kube.daemons import DaemonGroup, flags

_S3_PORT = 9000
_ACCESS_KEY, _SECRET_KEY = "test-key", "test-secret"


def start_scheduler(plane: ControlPlane) -> None:
    options = flags(kubeconfig=plane.kubeconfig, leader_elect=False, secure_port=0)
    plane.daemons.start("kube-scheduler", "kube-scheduler", *options)


def start_proxy(plane: ControlPlane, state: Path, node: str) -> None:
    """One is enough, because the nodes share their network."""
    config = {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "clientConnection": {"kubeconfig": str(plane.kubeconfig)},
        "mode": "nftables",
        "hostnameOverride": node,
        "clusterCIDR": POD_NETWORK,
        # Zero leaves the settings of the machine alone.
        "oomScoreAdj": 0,
        "conntrack": {"maxPerCore": 0, "min": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
    }
    path = state / "kube-proxy.json"
    path.write_text(json.dumps(config))
    plane.daemons.start("kube-proxy", "kube-proxy", "--config", path)


def start_dns(plane: ControlPlane, state: Path) -> None:
    """It caches as long as in a cluster of kubeadm, since stale addresses are part of the test."""
    path = state / "Corefile"
    path.write_text(f"""
        .:53 {{
            bind {GATEWAY}
            errors
            kubernetes cluster.local {{
                kubeconfig {plane.kubeconfig} {CONTEXT}
                ttl 30
            }}
            cache 30
        }}
    """)
    plane.daemons.start("coredns", "coredns", "-conf", path)


def start_s3(daemons: DaemonGroup, state: Path) -> None:
    directory = state / "s3"
    directory.mkdir()
    credentials = [{"accessKey": _ACCESS_KEY, "secretKey": _SECRET_KEY}]
    identity = {"name": "test", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    # SeaweedFS insists on sockets in /tmp, so its directory becomes its /tmp. That may hide the program: open it first.
    script = 'exec 3<"$(command -v weed)"; mount --bind "$0" /tmp; cd /tmp; HOME=/tmp exec /proc/self/fd/3 "$@"'
    server = ["server", "-dir=/tmp", f"-ip={GATEWAY}", "-master.telemetry=false", "-master.volumeSizeLimitMB=256"]
    server += ["-volume.max=32", "-s3", f"-s3.port={_S3_PORT}", "-s3.port.iceberg=0", "-s3.config=s3.json"]
    daemons.start("s3", "unshare", "--mount", "sh", "-ec", script, directory, *server)


def create_bucket(daemons: DaemonGroup, name: str) -> Manifest:
    """Returns the values with which the chart uses the bucket."""
    endpoint = f"http://{GATEWAY}:{_S3_PORT}"
    put = ["curl", "--fail", "--request", "PUT", "--aws-sigv4", "aws:amz:us-east-1:s3"]
    put += ["--user", f"{_ACCESS_KEY}:{_SECRET_KEY}", "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    daemons.wait_for("S3", lambda: subprocess.run([*put, f"{endpoint}/{name}"], capture_output=True).returncode == 0)
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "clew-bucket"},
        "stringData": {"access-key": _ACCESS_KEY, "secret-key": _SECRET_KEY},
    }
    reference = {"name": "clew-bucket", "accessKeyIdKey": "access-key", "secretAccessKeyKey": "secret-key"}
    bucket = {"url": f"s3://{name}", "endpoint": endpoint, "region": "us-east-1", "existingSecret": reference}
    return {"bucket": bucket, "extraObjects": [secret]}
