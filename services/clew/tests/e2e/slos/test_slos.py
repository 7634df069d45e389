"""SLOs over the spans of services: what they answer, and who evaluates them in a cluster."""

import json
import time

import pytest

from cluster import Cluster, wait_until
from harness import free_ports, http
from ledger import Ledger
from compaction import FAST, command
from slos import ERROR, requests, slos, stored_records

SLOS = """
slos:
  - {name: errors, service: shop, target: 99, window: 7d, requests_min: 50}
  - {name: speed, service: shop, faster_than: 100ms, target: 90}
"""
BY_ROUTE = """
  - {name: cart, filter: '{ span.http.route = "/cart" }', faster_than: 100ms, target: 99.9, requests_min: 5}
"""
HOUR = 3_600 * 10**9


def test_slos_count_the_requests_of_a_service(clew, tmp_path):
    path = tmp_path / "slos.yaml"
    path.write_text(SLOS)
    server = clew(f"querier.slo.path={path}")
    assert slos(server)["errors"]["sli"] is None
    ledger = Ledger(server)
    requests(ledger, 180)
    requests(ledger, 20, duration=200_000_000)
    requests(ledger, 7, service="bank", status=ERROR)
    for _ in range(2):
        found = slos(server)
        assert (found["errors"]["total"], found["errors"]["good"], found["errors"]["budgetLeft"]) == (200, 200, 1)
        speed = found["speed"]
        assert (speed["total"], speed["good"], speed["sli"]) == (200, 180, 0.9)
        assert speed["budgetLeft"] == pytest.approx(0) and not speed["page"] and not speed["ticket"]
        assert [window["window"] for window in speed["windows"]] == ["5m", "30m", "1h", "2h", "6h", "1d", "3d", "30d"]
        assert speed["windows"][0]["burnRate"] == pytest.approx(1)
        server.flush()
    # The filter leads to the requests that were not good.
    assert len(server.found_ids(speed["query"]["bad"], limit=1_000)) == 20
    requests(ledger, 50, status=ERROR)
    fault = slos(server)["errors"]
    assert (fault["total"], fault["good"], fault["page"], fault["ticket"]) == (250, 200, True, True)
    assert fault["windows"][2]["burnRate"] == pytest.approx(20)
    server.kill9()
    server.start()
    assert slos(server)["errors"]["good"] == 200


def test_slos_follow_their_files(clew, tmp_path):
    (tmp_path / "a.yaml").write_text("tenant: a\n" + SLOS)
    server = clew(f"querier.slo.path={tmp_path}", "multitenancy_enabled=true")
    of_a, of_b = {"X-Scope-OrgID": "a"}, {"X-Scope-OrgID": "b"}
    requests(Ledger(server, metadata=[("x-scope-orgid", "a")]), 3)
    assert slos(server, **of_a)["speed"]["total"] == 3 and slos(server, **of_b) == {}
    (tmp_path / "b.yaml").write_text("tenant: b\n" + SLOS)
    wait_until(lambda: slos(server, **of_b), "the SLOs of the new file")
    assert slos(server, **of_b)["speed"]["total"] == 0
    # Renamed, because a file that is read while it is empty would remove the SLOs.
    (tmp_path / "b.new").write_text("tenant: b\nslos: [{name: x, service: y, target: 100}]")
    (tmp_path / "b.new").replace(tmp_path / "b.yaml")
    problem = wait_until(lambda: server.get("/api/slos", headers=of_b).json().get("problem"), "the error")
    assert "b.yaml: slos[0].target: use a percentage" in problem, problem
    assert set(slos(server, **of_b)) == {"errors", "speed"}


def test_slos_are_set_by_api(clew, tmp_path):
    path = tmp_path / "slos.yaml"
    path.write_text("tenant: a\n" + SLOS)
    server = clew(f"querier.slo.path={path}", "multitenancy_enabled=true")
    of_a, of_b = {"X-Scope-OrgID": "a"}, {"X-Scope-OrgID": "b"}

    def ask(method, name, body="", headers=of_b):
        return http(method, f"{server.url}/api/slos/{name}", body=body.encode(), headers=headers)

    requests(Ledger(server, metadata=[("x-scope-orgid", "b")]), 4)
    assert ask("PUT", "errors", "service: shop\ntarget: 99.5").status == 200
    assert {name: slo["total"] for name, slo in slos(server, **of_b).items()} == {"errors": 4}
    assert ask("PUT", "errors", '{"service": "shop", "target": 99, "faster_than": "1s"}').status == 200
    for method, name, body, headers, status, part in [
        ("PUT", "errors", "service: shop\ntarget: 100", of_b, 400, "target: use a percentage"),
        ("PUT", "errors", "service: [", of_b, 400, "invalid body: "),
        ("PUT", "errors", "service: shop\ntarget: 99", of_a, 409, "change it there"),
        ("PUT", "errors", "#" * 70_000, of_b, 413, "at most 65536 bytes"),
        ("GET", "errors", "", of_a, 404, 'no SLO "errors"'),
        ("DELETE", "other", "", of_b, 404, 'no SLO "other"'),
        ("POST", "errors", "", of_b, 405, "use GET, PUT or DELETE"),
    ]:
        answer = ask(method, name, body, headers)
        assert answer.status == status and part in answer.text, answer
    server.kill9()
    server.start()
    assert ask("GET", "errors").json() == {"name": "errors", "service": "shop", "target": 99, "faster_than": "1s"}
    assert slos(server, **of_b)["errors"]["target"] == 0.99 and set(slos(server, **of_a)) == {"errors", "speed"}
    assert ask("DELETE", "errors").status == 200
    assert slos(server, **of_b) == {} and ask("GET", "errors").status == 404


def open_slo(total, good):
    ratio = {key: {"metricSource": {"type": "clew", "spec": {"query": query}}}
             for key, query in (("total", total), ("good", good))}
    return json.dumps({"apiVersion": "openslo/v1", "kind": "SLO", "metadata": {"name": "open"}, "spec": {
        "service": "shop", "indicator": {"spec": {"ratioMetric": ratio}},
        "timeWindow": [{"duration": "28d"}], "objectives": [{"target": 0.99}]}})


def test_slos_on_attributes_outlive_their_spans(clew, tmp_path):
    server = clew(*FAST, "compactor.window=1s", f"querier.slo.path={tmp_path}")
    ledger = Ledger(server)
    for hours in (0, 2, 30, 200):
        requests(ledger, 10, http__route="/cart", start=time.time_ns() - hours * HOUR)
    server.flush()
    requests(ledger, 4, http__route="/cart", status=ERROR)
    requests(ledger, 6, http__route="/cart", duration=200_000_000)
    requests(ledger, 7, http__route="/other")
    server.kill9()
    (tmp_path / "a.yaml").write_text(open_slo('{ span.http.route =~ "/c.*" }', "{ status != error }"))
    (tmp_path / "b.yaml").write_text(SLOS + BY_ROUTE)
    server.start()

    def check():
        found = slos(server)
        cart = found["cart"]
        assert [window["total"] for window in cart["windows"]] == [20, 20, 20, 20, 30, 30, 40, 50]
        assert (cart["good"], cart["page"], cart["source"], cart["backfilling"]) == (40, True, "spans", False)
        assert "as far as their spans were still stored" in cart["note"]
        assert (found["open"]["good"], found["open"]["total"]) == (46, 50)
        assert (found["speed"]["total"], found["speed"]["source"]) == (57, "rollups")
        for window, ratio in (("5m", 0.5), ("30d", 0.2)):
            query = f'slo:sli_error:ratio_rate{window}{{sloth_slo="cart"}}'
            [series] = server.get("/prometheus/api/v1/query", query=query).json()["data"]["result"]
            assert float(series["value"][1]) == pytest.approx(ratio, rel=0.01)

    check()
    wait_until(lambda: stored_records(server) >= 2, "stored records")
    server.flush()
    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_until(lambda: not server.found_ids("{}"), "the end of the spans")
    server.kill9()
    server.start()
    check()
    requests(Ledger(server), 3, http__route="/cart", start=time.time_ns() - HOUR)
    assert slos(server)["cart"]["total"] == 53
    assert http("DELETE", f"{server.url}/api/tenant?name=single-tenant").status == 200
    assert {slo["total"] for slo in slos(server).values()} == {0}


def test_the_past_of_a_tenant_with_many_blocks_is_counted_in_the_background(clew):
    server = clew("metastore.shards=1", roles=["metastore", "ingester", "distributor", "querier"])
    ledger = Ledger(server)
    for day in range(34):
        requests(ledger, 2, tier="gold", start=time.time_ns() - day * 24 * HOUR)
        server.flush()
    body = json.dumps({"filter": '{ .tier = "gold" }', "target": 99, "window": "90d"}).encode()
    assert http("PUT", f"{server.url}/api/slos/gold", body=body).status == 200
    first = slos(server)["gold"]
    assert first["windows"][0]["total"] == 2
    assert first["total"] == 68 or "still being counted" in first["note"]
    wait_until(lambda: not slos(server)["gold"]["backfilling"], "the past")
    requests(ledger, 1, tier="gold", start=time.time_ns() - HOUR // 6)
    assert slos(server)["gold"]["total"] == 69


def test_one_node_evaluates_slos_for_alerts(clew, tmp_path):
    # Nobody listens there, and nobody has to: there is nothing to tell.
    (port,) = free_ports(1)
    cluster = Cluster(clew, settings=[
        "metastore.shards=3", f"querier.slo.path={tmp_path}", f"querier.slo.alertmanagers=[http://127.0.0.1:{port}]"])
    cluster.wait_healthy()

    def evaluations(node):
        return node.metric("clew_querier_slo_evaluations_total")

    def busy():
        return [node for node in cluster.alive() if evaluations(node) > before[node]]

    def recording():
        return list(filter(stored_records, cluster.alive()))

    # The time of a new catalog jumps once the clocks of its nodes agree, which ends the very first leases.
    [first] = wait_until(lambda: [node for node in cluster.alive() if evaluations(node) >= 2], "a renewed lease")
    before = {node: evaluations(node) for node in cluster.alive()}
    (tmp_path / "slos.yaml").write_text(SLOS + BY_ROUTE)

    wait_until(lambda: first in busy(), "the next evaluation")
    assert busy() == [first]
    [_] = wait_until(recording, "a node that records them")
    first.kill9()
    [second] = wait_until(busy, "another node that does")
    assert second is not first
    requests(Ledger(second), 3, http__route="/cart")
    [_] = wait_until(recording, "a node that goes on recording")
    wait_until(lambda: [slos(node)["cart"]["total"] for node in cluster.alive()] == [3, 3], "the count on both")
