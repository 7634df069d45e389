"""Without multitenancy, a request that names a tenant never acts on another."""

from cluster import wait_until
from harness import http, run_clew
from ledger import Ledger


def export(server, tenant, seed):
    body = Ledger(server, seed).batch().SerializeToString()
    return http("POST", server.otlp_http, body, {"Content-Type": "application/x-protobuf", "X-Scope-OrgID": tenant})


def search(server, tenant):
    return server.get("/api/search", headers={"X-Scope-OrgID": tenant}, q="{}")


def test_a_second_name_is_refused_also_after_a_restart(clew):
    server = clew()
    # A query that comes first does not take the name away from the senders.
    assert search(server, "staging").status == 200
    assert export(server, "production", 1).status == 200
    for _ in range(2):
        for refused in (export(server, "staging", 2), search(server, "staging"), search(server, "production|staging")):
            assert refused.status == 403 and "multitenancy_enabled" in refused.text, refused
        staging = Ledger(server.as_tenant("staging"), 3)
        assert not staging.send(staging.batch())
        assert len(search(server, "production").json()["traces"]) == len(server.found_ids("{}")) == 5
        assert server.stop() == 0
        server.start()
    assert run_clew("tenant", "alias", "prod", "--addr", server.rpc_addr).returncode == 0
    wait_until(lambda: export(server, "prod", 4).status == 200, "the new name")
    assert export(server, "production", 5).status == 403


def test_changes_that_name_a_tenant_are_refused(clew):
    server = clew()
    assert export(server, "", 1).status == export(server, "staging", 2).status == 200
    for command in (["delete", "--tenant", "staging", "--query", "{}", "--url", server.url],
                    ["tenant", "set", "staging", "--retention", "365d", "--addr", server.rpc_addr],
                    ["tenant", "limit", "staging", "--rate-spans", "1", "--addr", server.rpc_addr]):
        done = run_clew(*command)
        assert done.returncode != 0 and "multitenancy_enabled" in done.stderr, done
    rules = b'{"rules": ["keep none after 2h"]}'
    assert http("PUT", server.url + "/api/sampling", rules, {"X-Scope-OrgID": "staging"}).status == 403
    assert len(server.found_ids("{}")) == 10


def test_one_setting_of_a_tenant_leaves_the_others(clew):
    server = clew()

    def change(*arguments):
        assert run_clew("tenant", *arguments, "--addr", server.rpc_addr).returncode == 0
        return run_clew("tenant", "show", "single-tenant", "--addr", server.rpc_addr).stdout

    change("set", "single-tenant", "--retention", "365d")
    assert "365d" in change("set", "single-tenant", "--retention-bytes", "5TiB")
    change("limit", "single-tenant", "--rate-spans", "12345")
    assert "12345" in change("limit", "single-tenant", "--series-max", "50")
    assert "365d" not in change("set", "single-tenant")
