"""`/api/session` tells callers about themselves, and never about other tenants."""

from harness import http, run_clew

LOGS_URL = "https://logs.example/?q={traceId}&from={from}"


def test_a_caller_sees_only_the_tenants_that_it_may_read(clew, tmp_path):
    file = tmp_path / "access.yaml"
    grants = {"ada": ("read", "b,a"), "admin": ("read", "*"), "collector": ("write", "c")}
    tokens = {}
    for name, (rights, tenants) in grants.items():
        done = run_clew("token", "new", name, "--rights", rights, "--tenants", tenants, "--file", str(file))
        tokens[name] = done.stdout.strip()
    url = clew("multitenancy_enabled=true", f"access.file={file}").url + "/api/session"
    assert http("GET", url).status == 401
    for name, tenants in {"ada": ["a", "b"], "admin": None, "collector": []}.items():
        response = http("GET", url, headers={"Authorization": f"Bearer {tokens[name]}"})
        assert response.headers["cache-control"] == "no-store"
        assert response.json() == {
            "user": name, "multitenancy_enabled": True, "tenant": None, "tenants": tenants, "logs_url": ""}


def test_the_link_to_logs_and_the_tenant_that_a_proxy_assigns(clew):
    server = clew("multitenancy_enabled=true", "querier.http_api_prefix=/traces", f"querier.logs_url={LOGS_URL}")
    session = http("GET", server.url + "/traces/api/session", headers={"X-Scope-OrgID": "shop"}).json()
    assert session == {
        "user": None, "multitenancy_enabled": True, "tenant": "shop", "tenants": None, "logs_url": LOGS_URL}
