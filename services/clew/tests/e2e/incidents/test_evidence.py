"""Kept traces outlive sampling, pinned ones also retention, and none of them a deletion."""

import json
import urllib.parse
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from cluster import wait_until
from compaction import FAST, files_with, wait_for_deletions
from harness import Answer, Clew, Start, free_ports, http, run_checked, run_clew
from pins import QUOTA, send_span
from separate_metastore import Apart
from stored_logs import log, only_span, shown, trace_id
from storefront import CHECKOUT, MARKUP, Storefront
from tokens import bearer, new_token

SETTINGS = [*FAST, QUOTA, "multitenancy_enabled=true", "trace_horizon=1s", "compactor.window=1s",
            "compactor.sampling.traces_per_hour_min=0", "jaeger.enabled=true", "zipkin.enabled=true"]


@pytest.fixture(scope="module")
def ports() -> dict[str, int]:
    names = ["jaeger.query_addr", "jaeger.grpc_addr", "jaeger.thrift_http_addr", "zipkin.addr"]
    return dict(zip(names, free_ports(len(names)), strict=True))


@pytest.fixture(scope="module")
def process(clew_of_module: Start, ports: dict[str, int]) -> Clew:
    return clew_of_module(*SETTINGS, *(f"{name}=127.0.0.1:{port}" for name, port in ports.items()))


def new_tenant(process: Clew) -> Clew:
    return process.as_tenant(uuid.uuid4().hex)


def name_of(tenant: Clew) -> str:
    return tenant.headers["x-scope-orgid"]


def call(tenant: Clew, method: str, path: str, body: bytes | None = None, **parameters: str) -> Answer:
    return http(method, f"{tenant.url}{path}?{urllib.parse.urlencode(parameters)}", body, tenant.headers)


def pin(tenant: Clew, trace: int, method: str = "PUT") -> int:
    return call(tenant, method, f"/api/pins/traces/{trace_id(trace)}").status


def pins(tenant: Clew) -> list[dict[str, Any]]:
    return tenant.get("/api/pins").json()["pins"]


def delete(tenant: Clew, **parameters: str) -> int:
    response = call(tenant, "POST", "/api/deletions", **parameters)
    assert response.status == 200, response
    return response.json()["traces"]


def expire(tenant: Clew) -> None:
    tenant.flush()
    run_checked("tenant", "set", name_of(tenant), "--retention", "1s", "--addr", tenant.rpc_addr)
    wait_until(lambda: not tenant.found_ids("{}"), "retention")


def is_in_bucket(server: Clew, text: str) -> bool:
    """Neither evidence nor the backups of the catalog are compressed."""
    return bool(files_with(text, server.data / "bucket"))


def test_a_pin_outlives_retention_and_a_crash(process: Clew, ports: dict[str, int]) -> None:
    tenant = new_tenant(process)

    def command(*arguments: str) -> str:
        return run_checked(*arguments, "--url", tenant.url, "--tenant", name_of(tenant)).stdout

    def read_everywhere() -> list[str]:
        paths = [f"{tenant.http_port}/api/traces", f"{ports['jaeger.query_addr']}/api/traces",
                 f"{ports['jaeger.query_addr']}/api/v3/traces", f"{ports['zipkin.addr']}/api/v2/trace"]
        texts = [http("GET", f"http://127.0.0.1:{path}/{trace_id(1)}", headers=tenant.headers).text for path in paths]
        return [*texts, command("trace", trace_id(1))]

    send_span(tenant, 1)
    send_span(tenant, 2)
    log(tenant, 1, "early")
    assert "is pinned" in command("pin", "add", trace_id(1))
    log(tenant, 1, "late")
    before = read_everywhere()
    assert all("pay" in text for text in before)
    assert pin(tenant, 1) == 200
    assert shown(tenant, 1) == ["early", "late"]
    assert tenant.found_ids("{} | count() = 1") == [trace_id(2), trace_id(1)]
    assert not only_span(new_tenant(process), 1)

    expire(tenant)
    process.kill9()
    process.start()
    assert pin(tenant, 2) == 404
    assert pin(tenant, 1) == 200
    assert read_everywhere() == before
    assert command("pin", "list").splitlines()[1].endswith("pay")
    assert "is not pinned" in command("pin", "remove", trace_id(1))
    assert not only_span(tenant, 1)
    assert json.loads(command("pin", "list", "--json")) == {"pins": [], "usedBytes": 0, "quotaBytes": 100_000}


def test_pins_work_by_default_and_a_deletion_removes_them(clew: Start) -> None:
    server = clew(*FAST)
    send_span(server, 1)
    pinned = call(server, "PUT", f"/api/pins/traces/{trace_id(1)}").json()
    assert (len(pinned["pins"]), pinned["quotaBytes"]) == (1, 256 << 20)
    assert call(server, "POST", "/api/deletions", traceID=trace_id(1)).status < 300
    assert server.get("/api/pins").json()["pins"] == []
    gone = server.get(f"/api/traces/{trace_id(1)}")
    assert gone.status == 404 and "deleted" in gone.text


def test_pins_need_a_quota_and_stay_within_it(process: Clew, clew: Start) -> None:
    server = clew("querier.incidents.pinned_bytes_max=0")
    send_span(server, 1)
    refused = call(server, "PUT", f"/api/pins/traces/{trace_id(1)}")
    assert refused.status == 403 and "pinned_bytes_max" in refused.text
    tenant, traces = new_tenant(process), range(1, 7)
    for trace in traces:
        send_span(tenant, trace, message="x" * 40_000)
    with ThreadPoolExecutor(len(traces)) as pool:
        statuses = list(pool.map(lambda trace: pin(tenant, trace), traces))
    assert sorted(statuses) == [200] * 2 + [409] * 4
    assert pin(tenant, traces[statuses.index(200)], "DELETE") == 200
    assert pin(tenant, traces[statuses.index(409)]) == 200
    for path, status in {"traces/xyz": 400, "spans/1": 400, "incidents/x": 400, f"incidents/{1:016x}": 404}.items():
        assert call(tenant, "PUT", f"/api/pins/{path}").status == status, path
    assert pin(tenant, 1, "POST") == 405
    assert pin(process.as_tenant("a|b"), 1) == 400


def test_deletions_of_every_kind_reach_the_bytes_of_pins(process: Clew) -> None:
    tenant, removed, racing = (new_tenant(process) for _ in range(3))
    secrets = {trace: f"secret-{uuid.uuid4()}" for trace in range(1, 8)}
    for trace, owner in zip(secrets, [tenant] * 5 + [removed, racing], strict=True):
        send_span(owner, trace, f"name-{trace}", secrets[trace])
        log(owner, trace, f"line-{trace}")
        assert pin(owner, trace) == 200
    expire(tenant)
    assert all(is_in_bucket(process, secret) for secret in secrets.values())

    assert delete(tenant, q="{}", dryRun="true") == 5
    assert delete(tenant, q="{}", start="1000", end="2000") == 0
    assert delete(tenant, traceID=trace_id(1)) == 1
    assert delete(tenant, q=f'{{ statusMessage = "{secrets[2]}" }}') == 1
    assert delete(tenant, q='{ event.message = "line-3" }') == 1
    assert call(tenant, "POST", "/api/deletions", series="name-4").status == 409
    assert delete(tenant, series="name-4", withTraces="true") == 1
    assert call(removed, "DELETE", "/api/tenant", name=name_of(removed)).status == 200
    with ThreadPoolExecutor(1) as pool:
        deleting = pool.submit(delete, racing, traceID=trace_id(7))
        while not deleting.done():
            assert pin(racing, 7, "DELETE") == 200 and pin(racing, 7) in (200, 404)
        assert deleting.result() == 1

    assert [trace for trace in secrets if only_span(tenant, trace)] == [5]
    assert [len(pins(owner)) for owner in (tenant, removed, racing)] == [1, 0, 0]
    for owner in (tenant, removed, racing):
        wait_for_deletions(owner)
    assert [trace for trace, secret in secrets.items() if is_in_bucket(process, secret)] == [5]


class WatchedShop:
    """A tenant with an incident that has ended, and whose failed traces have a log record."""

    def __init__(self, process: Clew) -> None:
        self.tenant = new_tenant(process)
        shop = Storefront(self.tenant)
        shop.send(range(-14, 0), payments_fails=range(-14, -10))
        for trace in shop.failed["payments"]:
            log(self.tenant, int(trace, 16), "declined")
        # Without a baseline, no incident opens before the records are there.
        shop.send(range(-35, -14))
        self.id = ""
        self.examples: list[str] = []

    def wait_for_incident(self) -> None:
        [incident] = wait_until(lambda: self.tenant.get("/api/incidents", state="ended").json()["incidents"], "its end")
        self.id, self.examples = incident["id"], incident["causes"][0]["slow_traces"]

    def evidence(self) -> tuple[bool, list[str]]:
        """Whether the incident has its texts, and the examples that open whole. It always has its chart."""
        incident = self.tenant.get(f"/api/incidents/{self.id}")
        cause = incident.json()["causes"][0]
        assert cause["service"] == "payments" and cause["series"]
        whole = [trace for trace in self.examples if len(self.tenant.trace_spans(trace)) == 3
                 and self.tenant.get(f"/api/traces/{trace}").text.count("declined") == 1]
        assert cause["slow_traces"] == whole
        return "fix.example" in incident.text, whole


def test_an_incident_keeps_its_evidence_until_it_expires_or_is_deleted(process: Clew) -> None:
    shops = pinned, unpinned, erased = [WatchedShop(process) for _ in range(3)]
    for shop in shops:
        shop.wait_for_incident()
        assert call(shop.tenant, "PUT", "/api/sampling", b'{"rules": ["keep none after 2s"]}').status == 200
    process.flush()
    wait_until(lambda: not any(shop.tenant.found_ids("{}") for shop in shops), "sampling")
    for shop in shops:
        assert len(shop.examples) > 1 and shop.evidence() == (True, shop.examples)

    for unrelated in ({"q": '{ span.user = "nobody" }'}, {"traceID": "ab" * 16}, {"series": "GET /nobody"}):
        delete(erased.tenant, **unrelated)
        assert erased.evidence() == (True, erased.examples), unrelated
    # No trace has this attribute any more, but the incident quotes its value.
    assert delete(erased.tenant, q='{ span.help =~ ".*fix.example.*" }') == 0
    assert erased.evidence() == (False, erased.examples)
    assert delete(erased.tenant, q=f"{{ statusMessage = `{MARKUP}` }}") >= len(erased.examples)
    assert erased.evidence() == (False, [])

    assert call(pinned.tenant, "PUT", f"/api/pins/incidents/{pinned.id}").status == 200
    [listed] = pins(pinned.tenant)
    assert "payments" in listed["title"] and listed["traces"] >= len(pinned.examples)
    expire(pinned.tenant)
    expire(unpinned.tenant)
    wait_until(lambda: unpinned.evidence() == (False, []), "the expiry of evidence")
    assert pinned.evidence() == (True, pinned.examples) and is_in_bucket(process, "fix.example")

    delete(pinned.tenant, traceID=pinned.examples[0])
    assert pinned.evidence() == (False, pinned.examples[1:])
    assert call(pinned.tenant, "DELETE", f"/api/pins/incidents/{pinned.id}").status == 200
    wait_until(lambda: not is_in_bucket(process, "fix.example"), "the deletion of all copies")

    # Backups of the catalog have the names in incidents.
    assert is_in_bucket(process, CHECKOUT)
    for shop in shops:
        delete(shop.tenant, series=CHECKOUT, withTraces="true")
    for shop in shops:
        wait_for_deletions(shop.tenant)
    assert not is_in_bucket(process, CHECKOUT) and any((process.data / "bucket/catalog").iterdir())


def test_fsck_and_the_sweeper_know_evidence(process: Clew) -> None:
    def fsck() -> tuple[int, str]:
        done = run_clew("fsck", "--verify", "--data-dir", str(process.data), "--addr", process.rpc_addr)
        return done.returncode, done.stdout

    tenant = new_tenant(process)
    send_span(tenant, 1)
    assert pin(tenant, 1) == 200
    expire(tenant)
    [copy] = (process.data / "bucket/evidence" / name_of(tenant).encode().hex()).iterdir()
    orphan = copy.with_name(copy.name[:-16] + "0" * 16)
    orphan.write_bytes(copy.read_bytes())
    wait_until(lambda: not orphan.exists(), "the sweeper")
    code, report = fsck()
    assert code == 0 and "0 foreign" in report, report

    copy.write_bytes(copy.read_bytes().replace(b"pay", b"day"))
    code, report = fsck()
    assert code == 1 and copy.name in report, report
    assert "the kept copy" in tenant.get(f"/api/v2/traces/{trace_id(1)}").text
    refused = call(tenant, "POST", "/api/deletions", q="{}")
    assert refused.status == 500 and trace_id(1) in refused.text
    assert pin(tenant, 1, "DELETE") == 200 and fsck()[0] == 0


def test_changes_need_a_permission_and_are_logged(clew: Start, tmp_path: Path) -> None:
    file = tmp_path / "access.yaml"
    ann = bearer(new_token(file, "ann", "--rights", "read,write,delete"))
    otto = bearer(new_token(file, "otto", "--rights", "operate"))
    server = clew(QUOTA, f"access.file={file}")
    server.headers = ann
    send_span(server, 1)
    assert [pin(server, 1, method) for method in ("GET", "PUT", "DELETE")] == [200, 403, 403]
    server.headers = otto
    assert [pin(server, 1, method) for method in ("GET", "PUT", "DELETE")] == [403, 200, 200]
    logged = [line for line in server.log_text().splitlines() if "not pinned" in line]
    assert len(logged) == 2 and all("otto" in line and trace_id(1) in line for line in logged)


@pytest.mark.parametrize("command", ["restore", pytest.param("rebuild", marks=pytest.mark.long)])
def test_pins_survive_the_loss_of_the_catalog(clew: Start, command: str) -> None:
    apart = Apart(clew, members=1, ingesters=1, settings=[QUOTA])
    [node] = apart.nodes
    for trace in (1, 2):
        backup = apart.clew("catalog", "backup").stdout.split(":")[0]
        send_span(node, trace)
        wait_until(lambda trace=trace: pin(node, trace) == 200, "the feature level")
    apart.flush()
    apart.lose_metastores()
    apart.start_metastores()
    apart.restore(command, *(["--from", backup] if command == "restore" else ["--shards", "3"]))
    apart.wait_restored()
    assert apart.clew("catalog", "resume").returncode == 0
    assert apart.clew("tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_until(lambda: not node.found_ids("{}"), "retention")
    assert len(pins(node)) == 2 and only_span(node, 1) and only_span(node, 2)
    assert apart.fsck().returncode == 0
