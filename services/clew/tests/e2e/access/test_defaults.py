"""Without a single setting, web pages and other machines can neither delete nor change anything."""

import http.client
import json
import stat

import pytest

from cluster import wait_until
from harness import run_clew
from ledger import Ledger

DELETE_ALL = ("POST", "/api/deletions", "q={}")
CHANGES = [
    DELETE_ALL,
    ("DELETE", "/api/tenant?name=single-tenant", None),
    ("PUT", "/api/sampling", json.dumps({"rules": ["keep none after 2h"]})),
    ("PUT", "/api/slos/shop", json.dumps({"service": "shop", "faster_than": "1s", "target": 99})),
    ("POST", "/api/mutes", json.dumps({"filter": {"service": "*"}, "duration": "300d"})),
    ("POST", "/flush", None),
]
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
PROTOBUF = {"Content-Type": "application/x-protobuf"}

# Clew only trusts 127.0.0.1, so this stands for another machine.
NEIGHBOUR = "127.0.0.2"


def send(port, method, path, body=None, headers=None, source="127.0.0.1"):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120, source_address=(source, 0))
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace"), response.headers
    finally:
        connection.close()


def with_traces(server):
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    return server


@pytest.fixture(scope="module")
def default(clew_of_module):
    return with_traces(clew_of_module())


def test_every_port_is_on_loopback_unless_told_otherwise():
    def hosts(*settings):
        lines = [line.strip().partition("addr: ") for line in run_clew("config", *settings).stdout.splitlines()]
        return {key: addr.rpartition(":")[0] for key, _, addr in lines if ":" in addr}

    assert set(hosts().values()) == {"127.0.0.1"}
    exposed = hosts("--set", "listen_host=0.0.0.0")
    assert exposed.pop("rpc_") == "127.0.0.1" and set(exposed.values()) == {"0.0.0.0"}


@pytest.mark.parametrize(("method", "path", "body"), CHANGES)
def test_a_foreign_page_changes_nothing(default, method, path, body):
    assert send(default.http_port, method, path, body, {**FORM, "Origin": "https://other.example"})[0] == 403
    assert len(default.found_ids("{}")) == 5


def test_a_page_that_points_its_name_at_clew_reads_nothing(default):
    for path in ("/api/search?q={}", "/status/config", "/"):
        status, text, _ = send(default.http_port, "GET", path, headers={"Host": "other.example:3200"})
        assert status == 403 and "access.allowed_hosts" in text
    assert send(default.http_port, "GET", "/api/search?q={}", headers={"Host": "localhost:3200"})[0] == 200
    assert send(default.rpc_port, "POST", "/clew.metastore.v1.ClusterService/Status", b"\0" * 5,
                {"Content-Type": "application/grpc"})[0] == 404


def test_named_hosts_are_answered(clew):
    server = clew("access.allowed_hosts=traces.example.com", "querier.slo.ui_url=https://ui.example.com/clew")
    hosts = ["traces.example.com", "ui.example.com", "example.com"]
    assert [send(server.http_port, "GET", "/api/echo", headers={"Host": host})[0] for host in hosts] == [200, 200, 403]


def test_only_pages_of_this_machine_send_spans(default):
    for origin, expected in [("http://localhost:5173", 200), ("https://other.example", 403), ("null", 403)]:
        status, _, headers = send(default.otlp_http_port, "POST", "/v1/traces", b"", {**PROTOBUF, "Origin": origin})
        assert (status, headers["Access-Control-Allow-Origin"]) == (expected, origin if expected == 200 else None)


@pytest.mark.parametrize(("source", "headers"), [(NEIGHBOUR, {}), ("127.0.0.1", {"X-Forwarded-For": "192.0.2.1"})])
def test_another_machine_only_sends_and_reads(default, source, headers):
    for method, path, body in CHANGES:
        status, text, answered = send(default.http_port, method, path, body, {**FORM, **headers}, source)
        assert status == 401 and "clew token admin" in text, path
        assert answered.get_all("WWW-Authenticate") == ['Bearer realm="Clew"']
    assert send(default.otlp_http_port, "POST", "/v1/traces", b"", {**PROTOBUF, **headers}, source)[0] == 200
    assert send(default.http_port, "GET", "/metrics", None, headers, source)[0] == 200
    assert len(json.loads(send(default.http_port, "GET", "/api/search?q={}", None, headers, source)[1])["traces"]) == 5


def test_the_admin_token_lets_another_machine_delete_and_survives_a_restart(clew):
    server = with_traces(clew())
    token = run_clew("token", "admin", "--data-dir", str(server.data)).stdout.strip()
    assert server.stop() == 0
    server.start()
    for given, expected, left in [(token[:-1], 401, 5), (token, 200, 0)]:
        headers = {**FORM, "Authorization": f"Bearer {given}"}
        assert send(server.http_port, *DELETE_ALL, headers, NEIGHBOUR)[0] == expected
        assert len(server.found_ids("{}")) == left
    assert token not in server.log_text() + server.get("/status/config").text


def test_a_changed_admin_token_counts_without_a_restart(clew):
    server = clew()
    file = server.data / "admin-token"
    old, new = file.read_text().strip(), "another-token"

    def status(token):
        return send(server.http_port, *DELETE_ALL, {**FORM, "Authorization": f"Bearer {token}"}, NEIGHBOUR)[0]

    file.write_text("\n")
    wait_until(lambda: server.metric("clew_access_file_failed") == 1, "the refusal of an empty file")
    assert [status(token) for token in (old, new)] == [200, 401]
    file.write_text(f"{new}\n")
    wait_until(lambda: status(old) == 401, "the end of the old token")
    assert status(new) == 200 and server.metric("clew_access_file_failed") == 0


def test_anonymous_permissions_can_be_narrowed(clew):
    server = clew("access.anonymous=write")
    assert send(server.http_port, "GET", "/api/search?q={}", source=NEIGHBOUR)[0] == 401
    assert send(server.otlp_http_port, "POST", "/v1/traces", b"", PROTOBUF, NEIGHBOUR)[0] == 200


def test_other_users_of_the_machine_cannot_read_the_data(clew):
    server = clew(run=False)
    server.data.mkdir()
    server.data.chmod(0o755)
    with_traces(server.start()).flush()
    assert [path for path in [server.data, *server.data.glob("*")] if stat.S_IMODE(path.stat().st_mode) & 0o077] == []


@pytest.mark.parametrize(("settings", "key"), [
    (["rpc_addr=0.0.0.0:9095"], "rpc.tls"),
    (["metastore.members=127.0.0.1:9095,127.0.0.1:9096,127.0.0.1:9097"], "bucket.url"),
    (["compactor.sampling.rules=keep 10% after 6h for shop"], "multitenancy_enabled"),
    (["distributor.redaction.rules=drop password for shop"], "multitenancy_enabled"),
])
def test_settings_that_would_lose_or_leak_data_are_refused(settings, key):
    done = run_clew("config", *(f"--set={setting}" for setting in settings))
    assert done.returncode == 64 and key in done.stderr, done
