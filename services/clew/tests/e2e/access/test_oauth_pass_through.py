"""What Grafana sends with `oauthPassThru`, for the tokens of common identity providers."""

import time

import pytest

from identity_provider import Provider
from tokens import new_token

MAPPINGS = "['read for shop when groups = /shop', 'read for billing when roles = Traces.Read']"


@pytest.fixture(scope="module")
def provider():
    provider = Provider()
    yield provider
    provider.server.shutdown()


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    return tmp_path_factory.mktemp("pass-through") / "access.yaml"


@pytest.fixture(scope="module")
def file_token(file):
    return new_token(file, "data-source", "--rights", "read", "--tenants", "ops")


@pytest.fixture(scope="module")
def server(clew_of_module, provider, file, file_token):
    # Without access.jwt.keys: they are discovered.
    return clew_of_module("multitenancy_enabled=true", f"access.file={file}", f"access.jwt.issuer={provider.url}",
                          "access.jwt.audience=grafana", f"access.jwt.mappings={MAPPINGS}",
                          "access.jwt.tenants_claim=kubernetes.io.namespace", "access.jwt.tenants=*")


def search(server, tenant, access_token=None, id_token=None):
    headers = {"X-Scope-OrgID": tenant}
    if access_token:
        headers["Authorization"] = f"Bearer {access_token}"
    if id_token:
        headers["X-ID-Token"] = id_token
    return server.get("/api/search", headers=headers)


def test_the_id_token_counts_if_the_access_token_is_for_somebody_else(server, provider):
    id_token = provider.token(aud="grafana", groups=["Domain Users", "/shop"])
    for name, access_token in {
        "Keycloak": provider.token(aud="account", azp="grafana"),
        "Cognito": provider.token(aud=None, client_id="grafana", token_use="access"),
        "Entra ID": provider.token(iss="https://sts.example/1/", aud="graph")[:-8] + "A" * 8,
        "opaque": "ya29.a0AfH6",
        "opaque with dots": "v2.local.abc",
        "encrypted": "eyJhbGciOiJkaXIifQ..aXY.Y2lwaGVy.dGFn",
        "none": None,
    }.items():
        assert search(server, "shop", access_token, id_token).status == 200, name
        assert search(server, "billing", access_token, id_token).status == 403, name
        assert search(server, "shop", access_token).status == 401, name
    assert provider.asked[:2] == ["/.well-known/openid-configuration", "/keys"]


def test_a_valid_authorization_header_comes_first(server, provider, file_token):
    id_token = provider.token(aud="grafana", groups=["/shop"])
    for token, tenant in [(file_token, "ops"), (provider.token(aud="grafana", roles=["Traces.Read"]), "billing")]:
        assert search(server, tenant, token, id_token).status == 200
        assert search(server, tenant, token, "nonsense").status == 200
        assert search(server, "shop", token, id_token).status == 403


def test_an_id_token_is_checked_like_any_other(server, provider):
    def token(**claims):
        return provider.token(**{"aud": "grafana", "groups": ["/shop"], **claims})

    for id_token, expected in [
        (token(aud="wiki"), ["X-Id-Token", '"wiki"', '["grafana"]', provider.url]),
        (token(iss="https://other.example"), ["https://other.example", provider.url]),
        (token(exp=int(time.time()) - 120), ["expired"]),
        (token().rpartition(".")[0] + "." + token(sub="eve").rpartition(".")[2], ["signature"]),
        (token(events={"http://schemas.openid.net/event/backchannel-logout": {}}), ["logout"]),
        (None, ["send the ID token as X-Id-Token"]),
    ]:
        refused = search(server, "shop", "opaque", id_token)
        assert refused.status == 401 and all(part in refused.text for part in expected), refused


def test_a_service_account_gets_the_tenant_of_its_namespace(server, provider):
    token = provider.token(aud=["grafana"], clew_rights=["read"], **{"kubernetes.io": {"namespace": "shop"}})
    assert [search(server, tenant, token).status for tenant in ("shop", "billing")] == [200, 403]
    # Without the claim, the default applies, and the log says so.
    assert search(server, "billing", provider.token(aud="grafana", clew_rights=["read"])).status == 200
    assert "no claim `kubernetes.io.namespace`, so access.jwt.tenants applies" in server.log_text()
