"""Usage against the ledger of a sender, planted faults, and the rules that it suggests."""

import json
from collections import Counter
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

import pytest

from checkpoints import READS, SETTINGS, flush_and_sum
from cluster import Cluster
from compaction import FAST, blocks, wait_for
from harness import Clew, Start, run_clew
from released_data import RELEASES, unpack
from shop_pages import send_recording
from usage_data import SECRETS, UsageLedger, add_faults, add_fleet

# Stores the secrets that usage is to find.
UNMASKED = "distributor.redaction.mask_secrets=false"


def faults_in(usage: dict[str, Any]) -> set[tuple[str, str]]:
    return {(finding["service"], finding["kind"]) for finding in usage["findings"]}


def attributes_in(usage: dict[str, Any]) -> dict[str, int]:
    return {f"{row['scope']}.{row['key']}": row["bytes"] for row in usage["attributes"]}


def assert_matches(ledger: UsageLedger, **parameters: object) -> dict[str, Any]:
    usage = ledger.usage(limit=2_000, **parameters)
    assert {row["service"]: Counter({name: row[name] for name in ("bytes", "spans", "logs")})
            for row in usage["services"]} == ledger.services
    assert not usage["estimated"] and sum(usage["series"]) == usage["bytes"]
    largest = [(name, pytest.approx(size, rel=0.05)) for name, size in ledger.attributes.most_common(5)]
    assert list(attributes_in(usage).items())[:len(largest)] == largest
    return usage


@pytest.mark.parametrize(("services", "spans"), [(100, 2_000), pytest.param(1_000, 5_000, marks=pytest.mark.long)])
def test_bytes_are_those_of_the_ledger_and_rare_faults_are_found(clew: Start, services: int, spans: int) -> None:
    # Sampling ends after half of the timeout, which a busy machine must not reach.
    server = clew("querier.query_timeout=5m", UNMASKED)
    ledger = UsageLedger(server)
    add_fleet(ledger, services, spans)
    ledger.add("service-0", ledger.span(name="GET /a", http__response__status_code=500))
    ledger.add("service-1", ledger.span(name="POST /login", note=SECRETS[1]))
    planted = add_faults(ledger) | {("service-0", "missing_error_status"), ("service-1", "secret")}
    for _ in ("in the head", "in blocks"):
        usage = assert_matches(ledger)
        assert usage["inspected_spans"] < usage["spans"] and "status" not in usage
        assert faults_in(usage) == planted
        assert not any(secret in json.dumps(usage) for secret in SECRETS)
        server.flush()
    for finding in usage["findings"]:
        assert finding["example"]["span_id"] in server.trace_spans(finding["example"]["trace_id"])
    for service in ("forgets", "skewed", "behind-skewed"):
        assert faults_in(ledger.usage(service=service)) == {fault for fault in planted if fault[0] == service}
    assert attributes_in(ledger.usage(service="leaks"))["span.dsn"] == ledger.attributes["span.dsn"]
    assert [(row["operation"], row["spans"]) for row in ledger.usage(service="ids")["operations"]] == [
        ("GET /users/*", 6)]


def test_stored_bytes_are_those_of_the_bucket_and_grow_until_the_retention(clew: Start) -> None:
    server = clew("compactor.retention.age=10d")
    window = dict(parse_qsl(send_recording(server, "healthy")))

    def usage(**more: str) -> dict[str, Any]:
        return server.get("/api/usage", start=window["from"], end=window["to"], **more).json()
    assert usage()["stored"] == {"total_bytes": 0, "bytes": 0, "retention_seconds": 10 * 86_400}
    server.flush()
    found = usage()
    stored = found["stored"]
    assert stored["total_bytes"] == stored["bytes"] == sum(block["bytes"] for block in blocks(server))
    assert sum(row["stored_bytes"] for row in found["services"]) == pytest.approx(stored["bytes"], abs=10)
    largest = found["services"][0]
    assert usage(service=largest["service"])["stored"]["bytes"] == largest["stored_bytes"]
    assert stored["bytes_at_retention"] == pytest.approx(10 * stored["bytes_per_day"], abs=10)
    # The recording has 540 health checks, and 374 queries and connections without a request.
    assert found["requests"] == {"total": 2_174, "background": 540 + 374}
    assert run_clew("tenant", "set", "single-tenant", "--retention=2d", f"--addr={server.rpc_addr}").returncode == 0
    assert usage()["stored"]["bytes_at_retention"] == pytest.approx(2 * stored["bytes_per_day"], abs=10)


def test_a_retry_counts_once_and_the_range_before_is_compared(server: Clew) -> None:
    ledger = UsageLedger(server)
    before = UsageLedger(server, seed=2, end=ledger.end - 600)
    late = before.span()
    late.start_time_unix_nano = late.end_time_unix_nano = (before.end - 30) * 10**9
    before.add("shop", late)
    before.send()
    for sender in (ledger, UsageLedger(server, end=ledger.end)):
        sender.add("shop", sender.span(), sender.span(), host__name="x" * 500)
        sender.send()
    (row,) = ledger.usage()["services"]
    assert (row["spans"], row["bytes"]) == (2, ledger.services["shop"]["bytes"])
    assert "previous_bytes" not in row, "the data began within the period before"
    earlier = UsageLedger(server, seed=3, end=before.end - 600)
    earlier.add("cart", earlier.span())
    earlier.send()
    (row,) = ledger.usage()["services"]
    assert row["previous_bytes"] == before.services["shop"]["bytes"]


def test_sums_survive_a_crash_merges_and_retention(clew: Start) -> None:
    server = clew(*FAST)
    ledger = UsageLedger(server)
    spans = [ledger.span(body=ledger.text(3_000), user=ledger.text(8), cart=ledger.text(10)) for _ in range(60)]
    ledger.add_logs("shop", spans, 100)
    assert_matches(ledger)
    server.flush()
    assert_matches(ledger)
    for part in (spans[:30], spans[30:]):
        server.flush()
        ledger.add("shop", *part)
        ledger.send()
    server.kill9()
    server.start().flush()
    wait_for(lambda: all(block["object"].startswith("compacted") for block in blocks(server)), "blocks are merged")
    assert_matches(ledger)
    costs = run_clew("analyse", "--addr", server.rpc_addr, "--data-dir", str(server.data)).stdout
    first = costs.split("ATTRIBUTE")[1].splitlines()[1].split("\t")
    assert (first[0], int(first[-1])) == ("span:body", ledger.attributes["span.body"])
    server.stop()
    server.settings += ["compactor.retention.age=1s", "compactor.window=1s"]
    server.start()
    wait_for(lambda: not any(block["spans"] for block in blocks(server)), "spans have expired")
    assert assert_matches(ledger)["inspected_spans"] == 0


def test_sums_are_the_same_from_the_checkpoints_of_several_shards(clew: Start) -> None:
    server = clew(*SETTINGS, "metastore.shards=4")
    ledger = UsageLedger(server)
    for _ in range(3):
        flush_and_sum(server)
        spans = [ledger.span(body=ledger.text(300)) for _ in range(40)]
        ledger.add("shop", *spans)
        ledger.add_logs("shop", spans, 100)
        assert_matches(ledger)
    assert server.metric(READS) > 0


@pytest.mark.long
def test_every_node_of_a_cluster_has_the_sums_of_all(clew: Start) -> None:
    cluster = Cluster(clew)
    cluster.wait_healthy()
    ledger = UsageLedger(cluster.nodes[0])
    for node in cluster.nodes:
        node.wait_formed()
    for ledger.server in cluster.nodes:
        ledger.add("shop", *(ledger.span(body=ledger.text(300)) for _ in range(40)))
        assert_matches(ledger)
        ledger.server.flush()


def test_rules_work_when_they_are_pasted(clew: Start, tmp_path: Path) -> None:
    def send(server: Clew) -> UsageLedger:
        ledger = UsageLedger(server.as_tenant("shop"))
        name = """it's: "a" #name.+ /"""
        ledger.add("big", *(ledger.span(name=f"{name}{at}", body=ledger.text(2_000)) for at in range(200)))
        ledger.add("big", *(ledger.span(name="other") for _ in range(20)))
        ledger.add("second", *(ledger.span() for _ in range(200)))
        add_faults(ledger)
        for _ in range(20):
            failed = ledger.span(name="declined")
            failed.status.code = 2
            ledger.add("second", failed)
        return ledger

    settings = [*FAST, "multitenancy_enabled=true", "trace_horizon=1s", "compactor.window=1s", UNMASKED]
    usage = send(clew(*settings)).usage()
    thinning = [usage["operations"][0], usage["services"][1]]
    redacting = [usage["attributes"][0], *(finding for finding in usage["findings"] if "rule" in finding)]
    # The rules of a section go below its first heading.
    lines = [line for items in (thinning, redacting)
             for line in dict.fromkeys(line for item in items for line in item["rule"]["yaml"].splitlines())]
    (tmp_path / "clew.yaml").write_text("\n".join(lines))
    ledger = send(clew(*settings, launcher=["sh", "-c", 'exec "$@" --config "$0"', str(tmp_path / "clew.yaml")]))
    after = ledger.usage()
    assert attributes_in(after)["span.body"] < attributes_in(usage)["span.body"] / 3
    assert faults_in(after) == faults_in(usage)
    secrets = [finding for finding in after["findings"] if finding["kind"] == "secret"]
    assert all(finding["summary"].endswith("which is masked.") and "rule" not in finding for finding in secrets)

    def count(condition: str) -> int:
        return len(ledger.server.found_ids(f"{{ {condition} }}", limit=500, start=ledger.end - 600, end=ledger.end))

    ledger.server.flush()
    wait_for(lambda: max(count("span.body != nil"), count('resource.service.name = "second"') - 20) < 50, "traces go")
    assert count('name = "declined"') == 20
    assert count('name = "other"') == 20
    # Only the stored bytes have changed.
    assert [row | {"stored_bytes": 0} for row in ledger.usage()["services"]] == after["services"]


def test_the_command_shows_rules_and_faults_but_no_secret(server: Clew) -> None:
    ledger = UsageLedger(server)
    ledger.add("big\x1b", ledger.span(body="x" * 50_000))
    add_faults(ledger)
    ledger.send()
    tenant = server.headers["x-scope-orgid"]
    text = run_clew("usage", f"--url={server.url}", f"--tenant={tenant}", "--limit=20").stdout
    assert f"distributor.redaction.rules: cut body to 1024 for {tenant}" in text
    assert "The attribute dsn held a password, which is masked." in text
    assert "skewed (6 spans): Its clock is about 2.0s behind that of" in text
    assert not any(secret in text for secret in [*SECRETS, "\x1b"])


def test_the_healthy_shop_has_only_its_true_fault(server: Clew) -> None:
    window = dict(parse_qsl(send_recording(server, "healthy")))
    usage = server.get("/api/usage", start=window["from"], end=window["to"]).json()
    # Both SQLAlchemy and psycopg2 report its queries.
    assert faults_in(usage) == {("catalog", "traced_twice")}


def test_data_of_an_earlier_release_gets_marked_estimates(clew: Start) -> None:
    server = clew("multitenancy_enabled=true", "compactor.retention.rollups=36500d", run=False)
    unpack("d964a46", "one", server.dir)
    server.start()
    released = json.loads((RELEASES / "d964a46" / "one" / "counts.json").read_text())
    for tenant, counts in released["tenants"].items():
        usage = server.as_tenant(tenant).get("/api/usage", start=released["start"], end=released["end"]).json()
        assert usage["spans"] == sum(counts["spans"].values())
        for rows in (usage["services"], usage["operations"], usage["attributes"]):
            assert rows and all(row["estimated"] and row["bytes"] > 0 for row in rows)
