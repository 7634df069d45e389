"""Access control on the ports of a real process: who has no token for it gets nothing."""

import base64
import json
import time

import grpc
import pytest

import streaming
from harness import http
from ledger import Ledger, request, span
from tokens import bearer, new_token

TRACE = "5a" * 16


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    return tmp_path_factory.mktemp("access") / "access.yaml"


@pytest.fixture(scope="module")
def tokens(file):
    return {
        "collector": new_token(file, "collector", "--rights", "write", "--tenants", "a"),
        "grafana": new_token(file, "grafana", "--rights", "read", "--tenants", "a"),
        "other": new_token(file, "other", "--rights", "write,read,delete", "--tenants", "b"),
        "admin": new_token(file, "admin", "--rights", "read,delete,operate", "--tenants", "*"),
    }


@pytest.fixture(scope="module")
def server(clew_of_module, tokens, file):
    server = clew_of_module("multitenancy_enabled=true", f"access.file={file}")
    ledger = Ledger(server, metadata=[("authorization", f"Bearer {tokens['collector']}")])
    # The only tenant of the token need not be named.
    assert ledger.send(request([span(bytes.fromhex(TRACE), b"12345678")]))
    return server


def export(server, headers):
    body = json.dumps({"resourceSpans": []}).encode()
    return http("POST", server.otlp_http, body, {"Content-Type": "application/json", **headers})


def test_spans_need_the_right_to_write(server, tokens):
    refused = export(server, {})
    assert refused.status == 401 and refused.json()["code"] == 16 and "Bearer" in refused.json()["message"]
    assert export(server, bearer("clew_wrong")).status == 401
    assert export(server, bearer(tokens["grafana"])).status == 403
    assert export(server, bearer(tokens["collector"])).status == 200
    assert export(server, {"X-Scope-OrgID": "b", **bearer(tokens["collector"])}).status == 403
    # Even a sender of a large body reads why.
    large = http("POST", server.otlp_http, b"x" * (8 << 20), {"Content-Type": "application/x-protobuf"})
    assert large.status == 401 and b"credentials" in large.body
    for token, code in [("", grpc.StatusCode.UNAUTHENTICATED), ("grafana", grpc.StatusCode.PERMISSION_DENIED)]:
        metadata = [("authorization", f"Bearer {tokens[token]}")] if token else []
        with pytest.raises(grpc.RpcError) as refused:
            Ledger(server, metadata=metadata).stub.Export(request([]), timeout=120, metadata=metadata)
        assert refused.value.code() == code


def test_queries_need_the_right_to_read(server, tokens):
    grafana = bearer(tokens["grafana"])
    assert server.found_ids("{}", grafana) == [TRACE]
    assert server.found_ids("{}", {"X-Scope-OrgID": "a", **grafana}) == [TRACE]
    assert server.found_ids("{}", bearer(tokens["other"])) == []
    pair = base64.b64encode(f"grafana:{tokens['grafana']}".encode()).decode()
    assert server.found_ids("{}", {"Authorization": f"Basic {pair}"}) == [TRACE]
    for path in ["/", "/api/search", f"/api/traces/{TRACE}", "/prometheus/api/v1/labels", "/api/diagnose",
                 "/status/config", "/metrics"]:
        refused = server.get(path)
        assert refused.status == 401, path
        assert "Basic" in refused.headers["WWW-Authenticate"], path
    assert server.get("/ready").status == 200
    assert server.get("/").status == 401 and server.get("/", headers=grafana).status == 200
    for tenant in ["b", "a|b"]:
        assert server.get("/api/search", headers={"X-Scope-OrgID": tenant, **grafana}).status == 403
    # One for all tenants has to say which it means.
    assert server.get("/api/search", headers=bearer(tokens["admin"])).text == "no org id"


def test_streams_need_it_too(server, tokens):
    address = f"{server.host}:{server.http_port}"
    found = streaming.Client(address, [("authorization", f"Bearer {tokens['grafana']}")])("Search", Query="{}")
    assert {trace.traceID for part in found for trace in part.traces} == {TRACE}
    for metadata, code in [([], grpc.StatusCode.UNAUTHENTICATED),
                           ([("authorization", f"Bearer {tokens['collector']}")],
                            grpc.StatusCode.PERMISSION_DENIED)]:
        for method in streaming.METHODS:
            with pytest.raises(grpc.RpcError) as refused:
                streaming.Client(address, metadata)(method)
            assert refused.value.code() == code, method


def test_deletions_say_who_asked(server, tokens):
    url = f"{server.url}/api/deletions?traceID={TRACE}&dryRun=true"
    assert http("POST", url, headers=bearer(tokens["grafana"])).status == 403
    admin = {"X-Scope-OrgID": "a", **bearer(tokens["admin"])}
    assert http("POST", url, headers={"Origin": "http://evil.example", **admin}).status == 403
    assert http("POST", url, headers=admin).status == 200
    logged = [line for line in server.log_text().splitlines() if "a deletion was requested" in line]
    assert len(logged) == 1 and "admin" in logged[0] and TRACE in logged[0]
    assert http("POST", server.url + "/flush", headers=admin).status == 204


def test_a_token_is_taken_away_while_the_server_runs(server, file):
    token = new_token(file, "guest", "--rights", "read", "--tenants", "a", "--expires-in", "1h")

    def becomes(status):
        until = time.monotonic() + 20
        while server.get("/api/search", headers=bearer(token)).status != status:
            assert time.monotonic() < until, f"never {status}"
            time.sleep(0.1)

    becomes(200)
    file.write_text(file.read_text().partition("- name: guest")[0])
    becomes(401)
