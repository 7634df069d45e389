"""A Kubernetes control plane: etcd, the API server and the controllers. It needs no privileges.

Without nodes, controllers create and delete pods and PVCs, but no pod runs, and so no Helm hook ends.

    with ControlPlane(directory, tools) as plane:
        subprocess.run(["helm3", "install", ...], env=plane.environment)
"""

import json
import os
import socket
import ssl
import urllib.request
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from kube.certificates import CertificateAuthority
from kube.daemons import DaemonGroup, flags

CONTEXT = "clew-test"
SERVICE_NETWORK = "10.201.0.0/16"
_API_SERVICE_ADDRESS = "10.201.0.1"
# Unix sockets in the working directory: etcd has no authentication here. It wants their names to look like addresses.
_ETCD_CLIENT_URL, _ETCD_PEER_URL = "unix://etcd:2379", "unix://etcd:2380"


def _free_port(address: str) -> int:
    with socket.create_server((address, 0)) as listener:
        return int(listener.getsockname()[1])


class ControlPlane:
    """Keeps its state and logs in `directory`. `tools` is the `bin` directory that `.ci/kubernetes` fills."""

    def __init__(
        self, directory: Path, tools: Path, address: str = "127.0.0.1", controllers: Sequence[str] = ("*",)
    ) -> None:
        self._directory = directory
        self._address = address
        self._controllers = controllers
        self._port = _free_port(address)
        self.url = f"https://{address}:{self._port}"
        self.kubeconfig = directory / "kubeconfig"
        # For kubectl and Helm. With nothing else inherited, they cannot find another cluster, a proxy or credentials.
        self.environment = {
            "PATH": f"{tools}:{os.environ['PATH']}",
            "HOME": str(directory),
            "TMPDIR": str(directory),
            "KUBECONFIG": str(self.kubeconfig),
        }
        self.authority = CertificateAuthority(directory / "pki")
        self._admin = self.authority.issue("admin", organization="system:masters")
        self.tls = ssl.create_default_context(cafile=self.authority.certificate)
        self.tls.load_cert_chain(self._admin.certificate, self._admin.key)
        self.daemons = DaemonGroup(directory, self.environment)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.daemons.stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.daemons.stop()

    def start(self) -> None:
        self._write_kubeconfig()
        server = self.authority.issue("apiserver", f"IP:{self._address}", f"IP:{_API_SERVICE_ADDRESS}")
        signer = self.authority.issue("service-accounts")
        etcd = flags(
            data_dir="etcd",
            listen_client_urls=_ETCD_CLIENT_URL,
            advertise_client_urls=_ETCD_CLIENT_URL,
            listen_peer_urls=_ETCD_PEER_URL,
            unsafe_no_fsync=True,
            logger="zap",
        )
        self.daemons.start("etcd", "etcd", *etcd)
        api_server = flags(
            etcd_servers=_ETCD_CLIENT_URL,
            bind_address=self._address,
            advertise_address=self._address,
            secure_port=self._port,
            # Endpoints cannot be on loopback, and no pod of the chart calls the API.
            endpoint_reconciler_type="none",
            service_cluster_ip_range=SERVICE_NETWORK,
            authorization_mode="RBAC",
            client_ca_file=self.authority.certificate,
            tls_cert_file=server.certificate,
            tls_private_key_file=server.key,
            service_account_issuer=self.url,
            service_account_key_file=signer.certificate,
            service_account_signing_key_file=signer.key,
            kubelet_client_certificate=self._admin.certificate,
            kubelet_client_key=self._admin.key,
            kubelet_preferred_address_types="InternalIP",
            profiling=False,
        )
        self.daemons.start("kube-apiserver", "kube-apiserver", *api_server)
        self.daemons.wait_for("the API server", lambda: self._serves("/readyz"))
        controllers = flags(
            kubeconfig=self.kubeconfig,
            controllers=",".join(self._controllers),
            leader_elect=False,
            secure_port=0,
            root_ca_file=self.authority.certificate,
            service_account_private_key_file=signer.key,
            flex_volume_plugin_dir="volume-plugins",
            kube_api_qps=200,
            kube_api_burst=400,
        )
        self.daemons.start("kube-controller-manager", "kube-controller-manager", *controllers)
        default_account = "/api/v1/namespaces/default/serviceaccounts/default"
        self.daemons.wait_for("the controllers", lambda: self._serves(default_account))

    def _write_kubeconfig(self) -> None:
        cluster = {"server": self.url, "certificate-authority": str(self.authority.certificate)}
        user = {"client-certificate": str(self._admin.certificate), "client-key": str(self._admin.key)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": CONTEXT,
            "clusters": [{"name": CONTEXT, "cluster": cluster}],
            "users": [{"name": CONTEXT, "user": user}],
            "contexts": [{"name": CONTEXT, "context": {"cluster": CONTEXT, "user": CONTEXT}}],
        }
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(json.dumps(config))

    def _serves(self, path: str) -> bool:
        direct = urllib.request.ProxyHandler({})
        opener = urllib.request.build_opener(direct, urllib.request.HTTPSHandler(context=self.tls))
        try:
            opener.open(self.url + path, timeout=10).close()
        except OSError:
            return False
        return True
