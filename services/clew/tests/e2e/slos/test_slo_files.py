"""Files of SLOs as teams keep them: several formats, several tenants, and mistakes."""

from cluster import wait_until
from harness import http
from ledger import Ledger
from slos import ERROR, requests

INDICATORS = """
apiVersion: openslo/v1
kind: DataSource
metadata: {name: traces}
spec: {type: Clew, connectionDetails: {tenant: a}}
---
apiVersion: openslo/v1
kind: SLI
metadata: {name: errors}
spec:
  ratioMetric:
    total: {metricSource: {metricSourceRef: traces, spec: {query: "{ kind = server }"}}}
    bad: {metricSource: {metricSourceRef: traces, spec: {query: "{ status = error }"}}}
"""
OBJECTIVES = """
apiVersion: openslo/v1
kind: SLO
metadata: {name: uptime, labels: {tenant: a}}
spec:
  service: shop
  indicator: {spec: {ratioMetric: {total: {metricSource: {type: Prometheus, spec: {query: up}}}}}}
---
apiVersion: openslo/v1
kind: SLO
metadata: {name: orders}
spec:
  service: shop
  indicatorRef: errors
  timeWindow: [{duration: 1Q, isRolling: true}]
  objectives: [{target: 0.9}, {targetPercent: 99.9}]
"""
OWN = """
slos:
  - {name: ratio, service: shop, target: 0.999, window: 1d12h, tenant: b}
  - {name: homeless, service: shop, target: 99}
"""


def test_usable_slos_apply_and_the_others_are_explained(clew, tmp_path):
    for name, text in (("a.yaml", OBJECTIVES), ("b.YML", INDICATORS), ("c.yaml", OWN), ("d.yaml", "slos: [")):
        (tmp_path / name).write_text(text)
    server = clew(f"querier.slo.path={tmp_path}", "multitenancy_enabled=true")
    ledger = Ledger(server, metadata=[("x-scope-orgid", "a")])
    requests(ledger, 9)
    requests(ledger, 1, status=ERROR)

    def state(tenant):
        return server.get("/api/slos", headers={"X-Scope-OrgID": tenant}).json()

    a, b = state("a"), state("b")
    assert [(slo["name"], slo["target"], slo["good"], slo["total"], slo["windowSeconds"]) for slo in a["slos"]] == [
        ("orders-90", 0.9, 9, 10, 90 * 86_400), ("orders-99.9", 0.999, 9, 10, 90 * 86_400)]
    [skipped] = a["warnings"]
    assert "a.yaml: skipped SLO uptime" in skipped and "Prometheus" in skipped
    [ratio], [warning] = b["slos"], b["warnings"]
    assert (ratio["target"], ratio["windowSeconds"]) == (0.999, 36 * 3_600)
    assert "99.9 %" in ratio["note"] and ratio["note"] in warning
    for part in ("c.yaml: slos[1].tenant", "needs a tenant", "d.yaml: line "):
        assert part in a["problem"] and part in server.log_text()
    assert server.metric("clew_querier_slo_errors") == 2

    # The SLOs stay while the file of their indicator is broken, and other files still change.
    (tmp_path / "b.YML").write_text("kind: [")
    (tmp_path / "c.yaml").write_text("slos: []")
    wait_until(lambda: not state("b")["slos"] and "there is no SLI" in state("a")["problem"], "both changes")
    assert len(state("a")["slos"]) == 2
    (tmp_path / "b.YML").write_text(INDICATORS)
    (tmp_path / "d.yaml").unlink()
    wait_until(lambda: "problem" not in state("a"), "the repair")
    wait_until(lambda: server.metric("clew_querier_slo_errors") == 0, "the metric")

    answer = http("PUT", f"{server.url}/api/slos/x", b"{service: shop, target: 0.95}", {"X-Scope-OrgID": "b"})
    assert answer.json()["warnings"] == ["target 0.95 is read as a ratio, which is 95 %"]
    assert state("b")["slos"][0]["target"] == 0.95
