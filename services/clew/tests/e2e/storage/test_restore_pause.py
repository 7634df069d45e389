"""A restored catalog may lack the settings that kept data, so it removes nothing until an operator resumes it."""

import json

import pytest

from cluster import wait_until
from harness import http
from ledger import Ledger, request, span
from separate_metastore import Apart

SETTINGS = ["multitenancy_enabled=true", "trace_horizon=2s", "compactor.window=1s", "compactor.settle=0s",
            "compactor.cpu_share=1", "compactor.retention.age=5s", "compactor.sampling.traces_per_hour_min=0",
            'compactor.sampling.rules=["keep none after 4s"]', "metastore.backups_kept=50"]
TRACES = 20

# With the poll interval of the compactor, these take longer than any rule or retention above.
LEASES = 40


def keep_everything(apart, tenant):
    done = apart.clew("tenant", "set", tenant, "--retention", "72h")
    assert done.returncode == 0, done
    headers = {"X-Scope-OrgID": tenant}
    url = apart.nodes[0].url + "/api/sampling"
    wait_until(lambda: http("PUT", url, b'{"rules":["keep all"]}', headers).status == 200, "the exemption")


def count_traces(apart, tenant):
    def search():
        answer = apart.nodes[0].search("{}", headers={"X-Scope-OrgID": tenant}, limit=1_000)
        return answer.get("status") != "PARTIAL" and answer

    return len(wait_until(search, "a complete answer")["traces"])


def list_backups(apart):
    return {path.name for path in (apart.bucket / "catalog").glob("*.backup")}


def count_leases(member):
    lines = member.get("/metrics").text.splitlines()
    prefix = 'clew_metastore_requests_total{method="lease",outcome="ok"} '
    return sum(int(line.removeprefix(prefix)) for line in lines if line.startswith(prefix))


@pytest.mark.parametrize(("command", "level_max"), [("restore", 8), ("rebuild", 0)])
def test_nothing_is_removed_until_an_operator_resumes(clew, command, level_max):
    apart = Apart(clew, members=1, ingesters=1, settings=[*SETTINGS, f"metastore.feature_level_max={level_max}"])
    [member] = apart.metastores
    assert "not paused" in apart.clew("catalog", "resume").stdout
    old_backup = apart.clew("catalog", "backup").stdout.split(":")[0]
    for tenant in ("wanted", "forgotten"):
        keep_everything(apart, tenant)
        ledger = Ledger(apart.nodes[0], metadata=[("x-scope-orgid", tenant)])
        batch = request([span(ledger.random.randbytes(16), b"\x01" * 8) for _ in range(TRACES)])
        wait_until(lambda ledger=ledger, batch=batch: ledger.send(batch), "an acknowledgement")
    apart.flush()
    # Regular backups are an hour apart.
    wait_until(lambda: any(b"keep all" in path.read_bytes() for path in (apart.bucket / "catalog").glob("*.backup")),
               "a backup with the exemption")

    apart.lose_metastores()
    earlier_backups = list_backups(apart)
    member.settings.append("metastore.backups_kept=1")
    apart.start_metastores()
    done = apart.restore(command, *(["--from", old_backup] if command == "restore" else ["--shards", "3"]))
    assert "paused" in done.stdout and "clew catalog resume" in done.stdout, done
    apart.wait_restored()
    wait_until(lambda: count_leases(member) >= LEASES, "a compactor that looks for work")
    assert [count_traces(apart, tenant) for tenant in ("wanted", "forgotten")] == [TRACES, TRACES]
    wait_until(lambda: list_backups(apart) > earlier_backups, "a new backup besides the earlier ones")

    member.kill9()
    member.start()
    apart.wait_led()
    assert "clew catalog resume" in apart.clew("cluster", "status").stdout
    assert json.loads(apart.clew("cluster", "status", "--json").stdout)["retention"]["paused"]
    wait_until(lambda: member.metric("clew_metastore_retention_paused") == 1, "the metric")

    keep_everything(apart, "wanted")
    assert "resumed" in apart.clew("catalog", "resume").stdout
    wait_until(lambda: count_traces(apart, "forgotten") == 0, "retention")
    assert count_traces(apart, "wanted") == TRACES
    assert "paused" not in apart.clew("cluster", "status").stdout
    wait_until(lambda: member.metric("clew_metastore_retention_paused") == 0, "the end of the alert")
