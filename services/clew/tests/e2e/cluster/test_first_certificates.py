"""The steps of the manual close the port between nodes, while the cluster keeps running."""

import re
import subprocess

from cluster import Cluster, ClusterLedger, Load
from harness import run_clew
from repository import ROOT


def test_a_running_cluster_gets_a_certificate_without_losing_a_span(clew, tmp_path):
    [command] = re.findall(r"^openssl req .*?[^\\]$", (ROOT / "docs/operations/security.md").read_text(),
                           re.MULTILINE | re.DOTALL)
    subprocess.run(["bash", "-c", command], cwd=tmp_path, check=True, capture_output=True)
    files = [f"rpc.tls.{key}_file={tmp_path / name}"
             for key, name in [("ca", "node.crt"), ("cert", "node.crt"), ("key", "node.key")]]
    cluster = Cluster(clew, settings=["metastore.shards=3"])
    ledger = ClusterLedger(cluster)
    with Load(cluster, ledger) as load:
        for step in ([*files, "rpc.tls.allow_plaintext=true"], ["rpc.tls.allow_plaintext=false"]):
            for node in cluster.nodes:
                assert node.stop() == 0
                node.settings += step
                node.start()
                cluster.wait_healthy()
                load.let_flow(5)
    cluster.verify(ledger)
    for node in cluster.nodes:
        stranger = run_clew("tenant", "set", "single-tenant", "--retention", "1h", "--addr", node.rpc_addr)
        assert stranger.returncode == 1 and "it uses TLS" in stranger.stderr, stranger
