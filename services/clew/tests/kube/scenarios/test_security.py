"""A cluster that has data can get access control, and certificates of its owner between the pods."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from kube.certificates import CertificateAuthority
from kube.kubectl import CommandError, run
from kube.load import Ledger, Load, export_request, new_traces
from kube.release import Release, selector

pytestmark = pytest.mark.usefixtures("distributed")


def test_access_control(release: Release, ledger: Ledger, tmp_path: Path) -> None:
    file = tmp_path / "access.yaml"

    def new_token(name: str, rights: str) -> str:
        return run(os.environ["CLEW_BINARY"], "token", "new", name, f"--rights={rights}", f"--file={file}").strip()

    reader = replace(ledger.client, token=new_token("grafana", "read"))
    anonymous = replace(ledger.client, token=None)
    ledger.client.token = new_token("load", "write,read")
    tokens = {"token": new_token("chart", "write,read"), "monitor-token": new_token("prometheus", "monitor")}
    literals = [f"--from-literal={key}={token}" for key, token in tokens.items()]
    release.kubectl("create", "secret", "generic", "clew-access", f"--from-file={file}", *literals)
    open_pods = [f"pod/{pod['metadata']['name']}" for pod in release.pods("distributor", "querier")]

    with Load(ledger):
        assert anonymous.get("/api/search/tags").status == 200
        release.upgrade({"access": {"existingSecret": {"name": "clew-access", "monitorTokenKey": "monitor-token"}}})
        release.kubectl("wait", *open_pods, "--for=delete", "--timeout=5m")
        release.wait_until_healthy()
        release.test()
    assert [client.get("/api/search/tags").status for client in (anonymous, reader)] == [401, 200]
    assert [client.export(export_request(new_traces())).status for client in (anonymous, reader)] == [401, 403]


def test_tls_between_pods(release: Release, ledger: Ledger, tmp_path: Path) -> None:
    authority = CertificateAuthority(tmp_path / "pki")
    pair = authority.issue("clew", "DNS:clew")
    files = {"ca.crt": authority.certificate, "tls.crt": pair.certificate, "tls.key": pair.key}
    release.kubectl("create", "secret", "generic", "clew-rpc", *(f"--from-file={k}={v}" for k, v in files.items()))
    tls = {"rpc": {"tls": {"existingSecret": {"name": "clew-rpc"}}}}
    claims = release.claim_uids()

    with Load(ledger):
        with pytest.raises(CommandError, match="stopped=true"):
            release.upgrade(tls)
        release.stop()
        assert not release.kubectl.list_objects("pods", selector())
        release.upgrade(tls)
        release.wait_until_healthy()
        release.test()
    assert release.claim_uids() == claims
    with pytest.raises(CommandError, match="certificate"):
        release.clew("cluster", "status", "--tls-server-name=other")
