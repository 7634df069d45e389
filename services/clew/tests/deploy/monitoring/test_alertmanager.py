"""An SLO whose budget burns, told to a real Alertmanager."""

import datetime
import time

from cluster import wait_until
from otlp_json import send_spans
from proxy import Proxy

OK, ERROR = 0, 2
SLOS = "slos: [{name: orders, service: shop, target: 99}]"


def send(server, first, count, status, seconds_ago=0, tenant="single-tenant"):
    """So many requests; gives the ids of their traces."""
    start = time.time_ns() - int(seconds_ago * 1e9)
    ids = [f"{number:032x}" for number in range(first, first + count)]
    spans = [{"traceId": id, "spanId": id[16:], "name": "POST /order", "kind": 2, "status": {"code": status},
              "startTimeUnixNano": str(start), "endTimeUnixNano": str(start + 1_000_000)} for id in ids]
    send_spans(server.as_tenant(tenant), spans)
    return ids


def test_a_fault_reaches_the_pager_and_so_does_its_end(start, alertmanager, pager, tmp_path):
    alerts, _ = pager
    slos = tmp_path / "slos.yaml"
    slos.write_text(SLOS)
    server = start(f"querier.slo.path={slos}", f"querier.slo.alertmanagers=[{alertmanager}]",
                   "querier.slo.ui_url=https://clew.example/")
    for minute in range(50, 0, -5):
        send(server, minute * 1_000, 50, OK, seconds_ago=minute * 60)

    def told(status):
        return [alert for alert in alerts
                if alert["status"] == status and alert["labels"]["severity"] == "page"]

    failed = send(server, 100_000, 200, ERROR)
    [page] = wait_until(lambda: told("firing"), "the page")
    assert page["labels"] == {
        "alertname": "SLOErrorBudgetBurn", "severity": "page", "service": "shop", "slo": "orders"}
    links = page["annotations"]["traces"].split()
    assert len(links) == 5
    for link in links:
        assert link.startswith("https://clew.example/#/trace/")
        assert link.removeprefix("https://clew.example/#/trace/").split("?")[0].rjust(32, "0") in failed
    assert page["annotations"]["diagnosis"].startswith("https://clew.example/#/diagnose?service=shop&from=")
    assert page["generatorURL"] == page["annotations"]["diagnosis"]
    # Everybody comes back, so that few of the requests in the last minutes have failed.
    for batch in range(10):
        send(server, 200_000 + batch * 1_000, 1_000, OK)
    wait_until(lambda: told("resolved"), "the end of the page")


def test_alerts_have_their_times_and_headers_and_a_refusal_is_logged(start, alertmanager, pager, tmp_path):
    alerts, _ = pager
    slos = tmp_path / "slos.yaml"
    slos.write_text(f"tenant: team-a\n{SLOS}")
    with Proxy(alertmanager) as proxy, Proxy(alertmanager, [(401, {}, b"unknown: canary-token")] * 50) as locked:
        began = int(time.time())
        server = start(f"querier.slo.path={slos}", f"querier.slo.alertmanagers={locked.url},{proxy.url}",
                       "querier.slo.alertmanager_headers={Authorization: Bearer canary-token}",
                       "querier.slo.external_labels=cluster=eu,severity=none", "multitenancy_enabled=true")
        send(server, 1, 200, ERROR, tenant="team-a")

        def pages(status):
            return [alert for alert in alerts if alert["status"] == status and alert["labels"]["severity"] == "page"]

        def seconds(text):
            return datetime.datetime.fromisoformat(text).timestamp()

        firing = wait_until(lambda: pages("firing"), "the page")[0]
        assert began <= seconds(firing["startsAt"]) <= time.time()
        assert (firing["labels"]["cluster"], firing["labels"]["tenant"]) == ("eu", "team-a")
        # There is no healthy time to compare with.
        assert "begins in shop POST /order" in firing["annotations"]["cause"]
        # The tenant has no SLO left, and its alerts still end.
        slos.write_text("slos: []")
        resolved = wait_until(lambda: pages("resolved"), "the end of the page")[0]
        assert resolved["startsAt"] == firing["startsAt"] and resolved["annotations"]["summary"]
        assert seconds(resolved["startsAt"]) < seconds(resolved["endsAt"]) <= time.time()
        _, headers, body = proxy.requests[-1]
        wait_until(lambda: [request[2] for request in proxy.requests].count(body) > 1, "the same end again")
    assert (headers["Authorization"], headers["X-Scope-OrgID"]) == ("Bearer canary-token", "team-a")
    [line] = [line for line in server.log_text().splitlines() if "cannot send alerts" in line]
    assert "401" in line and locked.url in line
    assert "canary-token" not in server.log_text() + server.get("/status/config").text
    assert server.metric('clew_querier_alertmanager_requests_total{result="failed"}') >= 2
