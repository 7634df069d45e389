"""A browser and `clew login` sign in at a real OpenID provider."""

import json
import secrets
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import npm
from authority import Authority
from cluster import Cluster
from harness import Start, free_ports, http, run_checked


class OpenIdProvider:
    def __init__(self, folder: Path) -> None:
        [self.port], self.secret = free_ports(1), secrets.token_hex(16)
        self.authority, self.process = Authority("provider"), None
        self.ca = folder / "ca.pem"
        self.ca.write_bytes(self.authority.pem)

    def start(self, base: str) -> None:
        cert, key = self.authority.sign(ips=["127.0.0.1"])
        options = {"port": self.port, "cert": cert.decode(), "key": key.decode(), "secret": self.secret,
                   "redirects": [f"{base}/api/login/callback"]}
        self.process = subprocess.Popen(["node", npm.script("openid_provider.mjs"), json.dumps(options)],
                                        stdout=subprocess.PIPE, text=True)
        assert "ready\n" in self.process.stdout

    def stop(self) -> None:
        if self.process:
            with self.process:
                self.process.terminate()

    def settings(self, client: str) -> list[str]:
        return [f"access.jwt.issuer=https://127.0.0.1:{self.port}", f"access.sign_in.client_id={client}",
                "access.jwt.rights=read", "access.jwt.mappings=[operate when groups = operator]"]


@pytest.fixture
def provider(tmp_path: Path) -> Iterator[OpenIdProvider]:
    provider = OpenIdProvider(tmp_path)
    yield provider
    provider.stop()


def test_a_browser_signs_in_whichever_node_answers(use: Callable, clew: Start, provider: OpenIdProvider) -> None:
    [port] = free_ports(1)
    provider.start(f"http://127.0.0.1:{port}/traces")
    env = {"SSL_CERT_FILE": str(provider.ca), "CLEW_ACCESS_SIGN_IN_CLIENT_SECRET": provider.secret}
    nodes = Cluster(lambda *settings, **options: clew(*settings, env=env, **options),
                    settings=[*provider.settings("confidential"), "querier.http_api_prefix=/traces"]).nodes
    cookies = {"Cookie": use("cluster", nodes[0], port=port, nodes=[node.http_port for node in nodes])}

    node = nodes[0]
    node.kill9()
    node.start()
    api = f"{node.url}/traces/api"
    assert http("GET", f"{api}/session", headers=cookies).json()["user"] == "operator@example.com"
    assert http("GET", f"{api}/session").status == 401
    other_site = cookies | {"Origin": "http://other.example"}
    assert http("DELETE", f"{api}/failure-rules/conflict", headers=other_site).status == 403
    revoked = http("POST", f"{api}/login", headers=cookies)
    assert revoked.status == 401 and "invalid_grant" in revoked.text, revoked
    assert "began elsewhere" in http("GET", f"{api}/login/callback?state=a&code=b").text
    logs = "".join(node.log_text() for node in nodes)
    assert "a user has signed in" in logs and provider.secret not in logs and "eyJ" not in logs
    provider.stop()
    assert http("POST", f"{api}/login", headers=cookies).status == 503


def test_the_command_line_signs_in_renews_and_signs_out(use: Callable, clew: Start, provider: OpenIdProvider,
                                                        tmp_path: Path) -> None:
    server = clew(*provider.settings("public"), env={"SSL_CERT_FILE": str(provider.ca)}, run=False)
    provider.start(server.url)
    server.start(wait=False).wait_ready()

    def run(*arguments: str, url: str = server.url, code: int = 0) -> str:
        done = run_checked(*arguments, f"--url={url}", env={"XDG_CONFIG_HOME": str(tmp_path)}, code=code)
        return done.stdout + done.stderr

    assert "clew login" in run("document", "list", code=1)
    assert "the identity provider refuses" in use("command", server, home=str(tmp_path), cancel=True)
    assert "as reader@example.com" in use("command", server, home=str(tmp_path))
    [file] = (tmp_path / "clew" / "logins").iterdir()
    assert file.stat().st_mode & 0o077 == 0
    assert "no documents" in run("document", "list")
    run("export", "{ }", "--format=csv")
    assert "reader@example.com does not have the permission" in run("mark", "deployed", code=1)
    assert "needs credentials" in run("document", "list", url=f"http://localhost:{server.http_port}", code=1)

    first = json.loads(file.read_text())
    file.write_text(json.dumps(first | {"expires": 0, "id_token": "expired"}))
    with ThreadPoolExecutor() as pool:
        assert set(pool.map(lambda _: run("document", "list"), range(4))) == {"There are no documents.\n"}
    renewed = json.loads(file.read_text())
    assert renewed["refresh_token"] != first["refresh_token"]

    assert run("logout").startswith("Signed out") and not file.exists()
    grant = json.dumps({"refresh_token": renewed["refresh_token"]}).encode()
    assert http("POST", f"{server.url}/api/login/token", grant).status == 401
    assert "has no sign-in" in run("login", "--no-browser", url=clew().url, code=1)
