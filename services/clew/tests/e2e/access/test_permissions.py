"""Who may change the rules of a tenant, and who may only watch the cluster."""

import json

import pytest

from harness import http
from tokens import bearer, new_token

REMOVE_ALL = {"rules": ["keep none after 2h"]}
DOCUMENTS = {"/api/sampling": REMOVE_ALL, "/api/slos/orders": {"service": "shop", "target": 99.5}}
STATUS = ["/metrics", "/status", "/status/cluster", "/status/config", "/status/health", "/status/services",
          "/status/tenants"]


def send(server, method, path, document=None, headers=None):
    body = None if document is None else json.dumps(document).encode()
    return http(method, server.url + path, body, headers or {})


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    return tmp_path_factory.mktemp("permissions") / "access.yaml"


@pytest.fixture(scope="module")
def tokens(file):
    return {name: bearer(new_token(file, name, *options.split())) for name, options in {
        "team-a": "--rights operate --tenants a",
        "cluster-operator": "--rights operate",
        "admin": "--rights read,delete --tenants *",
        "prometheus": "--rights monitor",
    }.items()}


@pytest.fixture(scope="module")
def server(clew_of_module, tokens, file):
    return clew_of_module("multitenancy_enabled=true", f"access.file={file}")


@pytest.mark.parametrize("path", DOCUMENTS)
def test_an_operator_changes_only_its_own_tenants(server, tokens, path):
    def status(who, method, tenant):
        document = DOCUMENTS[path] if method == "PUT" else None
        return send(server, method, path, document, {**tokens[who], "X-Scope-OrgID": tenant}).status

    assert status("team-a", "PUT", "b") == status("team-a", "PUT", "a|b") == 403
    assert status("admin", "GET", "b") == 404
    assert status("cluster-operator", "PUT", "b") == 200
    assert status("team-a", "DELETE", "b") == 403
    assert status("admin", "GET", "b") == 200
    # The only tenant of the token need not be named.
    assert send(server, "PUT", path, DOCUMENTS[path], tokens["team-a"]).status == 200
    assert status("team-a", "DELETE", "a") == 200
    logged = [line for line in server.log_text().splitlines() if "a change was requested" in line and path in line]
    expected = [("cluster-operator", "PUT"), ("team-a", "PUT"), ("team-a", "DELETE")]
    for line, (who, method) in zip(logged, expected, strict=True):
        assert who in line and method in line and "127.0.0.1" in line, line


def test_a_reader_may_try_rules_but_not_apply_them(server, tokens):
    headers = {**tokens["admin"], "X-Scope-OrgID": "c"}
    assert send(server, "POST", "/api/sampling/forecast", REMOVE_ALL, headers).status == 200
    assert send(server, "PUT", "/api/sampling", REMOVE_ALL, headers).status == 403
    assert send(server, "GET", "/api/sampling", headers=headers).status == 404


def test_monitor_reads_metrics_and_status_and_nothing_else(server, tokens):
    for path in STATUS:
        statuses = {who: server.get(path, headers=token).status for who, token in tokens.items()}
        assert statuses == {"prometheus": 200, "team-a": 200, "cluster-operator": 200, "admin": 403}, path
    headers = {**tokens["prometheus"], "X-Scope-OrgID": "c"}
    for method, path in [("POST", "/flush"), ("GET", "/api/search"), ("DELETE", "/api/tenant?name=c"),
                         *((method, path) for method in ("GET", "PUT", "DELETE") for path in DOCUMENTS)]:
        assert send(server, method, path, headers=headers).status == 403, (method, path)


def test_the_audit_log_leaves_out_the_query_of_a_deletion(server, tokens):
    path = "/api/deletions?q=%7B.user%3D%22canary%22%7D&dryRun=true"
    assert send(server, "POST", path, headers={**tokens["admin"], "X-Scope-OrgID": "a"}).status == 200
    (line,) = [line for line in server.log_text().splitlines() if "a deletion was requested" in line]
    assert "admin" in line and "dryRun=true" in line and "canary" not in line, line


def test_sampling_rules_obey_deletions_enabled(clew):
    server = clew()
    assert send(server, "PUT", "/api/sampling", REMOVE_ALL).status == 200
    (line,) = [line for line in server.log_text().splitlines() if "an audited request has ended" in line]
    assert "127.0.0.1" in line and REMOVE_ALL["rules"][0] in line
    server.kill9()
    server.settings.append("querier.deletions_enabled=false")
    server.start()
    for document in ({"rules": ["keep none after 3h"]},
                     {"rules": ["keep all when { status = error }", "keep 99% after 9d"]},
                     {"rules": ["keep some after 6h"], "bytes_per_day": "1MiB"}):
        refused = send(server, "PUT", "/api/sampling", document)
        assert refused.status == 403 and "querier.deletions_enabled" in refused.text, refused
    # Stored rules stay, and can be replaced by ones that keep everything.
    assert server.get("/api/sampling").json() == REMOVE_ALL
    assert send(server, "PUT", "/api/sampling", {"rules": []}).status == 200
    # This would end the exemption from the rules in the settings.
    assert send(server, "DELETE", "/api/sampling").status == 403
    assert server.get("/api/sampling").json() == {"rules": []}
