"""Which web pages may call the MCP server, and how its clients find the identity provider."""

import re

import pytest
from mcp.shared.auth import ProtectedResourceMetadata

from harness import free_ports, http

WELL_KNOWN = "/.well-known/oauth-protected-resource"


def list_tools(url, headers):
    body = b'{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}'
    return http("POST", f"{url}/api/mcp", body, {"Content-Type": "application/json", **headers})


def test_an_origin_must_be_configured_or_independent_of_dns(clew):
    server = clew("querier.slo.ui_url=https://ui.example/clew", "querier.mcp_allowed_origins=[http://chat.example:81]",
                  "access.allowed_hosts=*")
    for origin, host, status in [
        ("http://other.example:3200", "other.example:3200", 403),
        ("https://127.0.0.1.example", "127.0.0.1.example", 403),
        ("http://ui.example", "ui.example", 403),
        ("http://localhost:8080", "localhost:3200", 403),
        ("http://localhost:3200", "localhost:3200", 200),
        ("http://[::1]:3200", "[::1]:3200", 200),
        ("https://UI.example:443", "querier", 200),
        ("http://chat.example:81", "querier", 200),
    ]:
        for header in ("Host", "X-Forwarded-Host"):
            assert list_tools(server.url, {"Origin": origin, header: host}).status == status, (origin, header)
    assert server.get(WELL_KNOWN).status == 404


@pytest.mark.parametrize("prefix", ["", "/tempo"])
def test_a_refusal_leads_to_the_issuer(clew, prefix):
    issuer = f"http://127.0.0.1:{free_ports(1)[0]}/realm"
    server = clew(f"access.jwt.issuer={issuer}", "access.jwt.audience=clew", "access.jwt.rights_claim=scope",
                  *([f"querier.http_api_prefix={prefix}"] if prefix else []))
    refused = list_tools(server.url + prefix, {})
    (url,) = re.findall(r'^Bearer .*resource_metadata="(.*)"', refused.headers["WWW-Authenticate"])
    document = http("GET", url).json()
    ProtectedResourceMetadata.model_validate(document)
    assert (document["resource"], document["authorization_servers"], document["scopes_supported"]) == (
        f"{server.url}{prefix}/api/mcp", [issuer], ["read"])
    proxy = {"X-Forwarded-Host": "clew.example", "X-Forwarded-Proto": "https"}
    found = server.get(f"{WELL_KNOWN}{prefix}/api/mcp", proxy).json()
    assert found["resource"] == f"https://clew.example{prefix}/api/mcp"
    assert server.get(WELL_KNOWN).json()["authorization_servers"] == [issuer]
    assert server.get(f"{prefix}/api/search/tag{WELL_KNOWN}").status == refused.status == 401
