"""Incidents and the causes of SLO alerts reach a real Alertmanager, and webhooks."""

import json
from collections.abc import Callable
from pathlib import Path
from urllib.parse import parse_qsl

import pytest
import yaml

from chart import BUCKET, merged, named, pod_specs, refusal, render, settings
from cluster import wait_until
from figures import measure
from harness import Clew, free_ports, http
from proxy import Proxy
from storefront import MARKUP, PRODUCTS, Storefront
from watched_service import WatchedService, list_incidents, wait_for_states, wait_judged

ACCEPT = [(200, {}, b"ok")] * 20
ACCEPT_WITH_XML = [(200, {"Content-Type": "text/xml"}, b'<?xml version="1.0"?><Response><Id>7</Id></Response>')] * 20


def test_every_receiver_learns_of_an_incident_and_its_end_once(
    start: Callable[..., Clew], alertmanager: str, pager: tuple[list[dict], int]
) -> None:
    alerts, _ = pager
    with Proxy("", [(503, {}, b"no /hooks/canary now"), *ACCEPT_WITH_XML]) as webhook, Proxy("", ACCEPT) as slack:
        server = start(
            f"querier.incidents.alertmanagers={alertmanager}", "querier.slo.ui_url=https://clew.example",
            f"querier.incidents.webhook_url={webhook.url}/hooks/canary", "querier.slo.external_labels=cluster=eu",
            "querier.incidents.webhook_headers={Authorization: Bearer canary}",
            f"querier.incidents.slack_url={slack.url}/services/canary")
        shop = Storefront(server)
        shop.send(range(-25, 0), payments_fails=range(-6, 0))
        wait_until(lambda: alerts and slack.requests and len(webhook.requests) == 2, "the notifications")
        [incident] = server.get("/api/incidents").json()["incidents"]
        link = f"https://clew.example/#/incidents/{incident['id']}"
        labels = {"alertname": "ServiceIncident", "severity": "page", "incident": incident["id"], "cluster": "eu",
                  "service": "payments", "namespace": "shop", "environment": "prod"}

        assert (alerts[0]["labels"], alerts[0]["generatorURL"]) == ({**labels, "sequence": "1"}, link)
        assert "POST /checkout" in alerts[0]["annotations"]["description"]
        opened = webhook.bodies()[1]
        assert (opened["labels"], opened["link"]) == (labels, link)
        for spans_link in (opened["spans_link"], alerts[0]["annotations"]["spans"]):
            page, _, query = spans_link.partition("?")
            figure = dict(parse_qsl(query))
            figure |= {"start": figure.pop("from"), "end": figure.pop("to")}
            of_cause = f'{figure["q"]} | {{ resource.service.name = "payments" && status = error }}'
            assert page == "https://clew.example/#/search"
            assert measure(server, figure) == measure(server, figure | {"q": of_cause}) > 0
        assert MARKUP in opened["verdict"] and f"{opened['requests_hit']} requests were hit" in opened["impact"]
        [message] = slack.bodies()
        *plain, button = (block["text"] for block in message["blocks"])
        assert {text["type"] for text in plain} == {"plain_text"} and "&lt;!channel&gt;" in plain[0]["text"]
        assert "fix.example" in plain[0]["text"] and "://" not in json.dumps(plain)
        assert button["text"] == f"<{link}|Open the incident>"
        for text in (alerts[0]["annotations"]["summary"], message["text"]):
            assert "!channel" in text and not any(markup in text for markup in ("<", "](", "@here", "://fix")), text

        rounds = server.metric("clew_querier_notification_rounds_total")
        wait_until(lambda: server.metric("clew_querier_notification_rounds_total") > rounds, "stored deliveries")
        assert "cannot notify a webhook" in server.log_text()
        assert "canary" not in server.log_text() + server.get("/status/config").text
        server.kill9()
        server.start()
        assert http("POST", f"{server.url}/api/incidents/{incident['id']}/accept").status == 204
        wait_until(lambda: len(alerts) > 1 and len(slack.requests) > 1 and len(webhook.requests) > 2, "the end")
    assert [alert["status"] for alert in alerts] == ["firing", "resolved"]
    assert "accepted as the new normal" in slack.bodies()[1]["text"]
    assert [body["event"] for body in webhook.bodies()] == ["opened", "opened", "accepted"]
    keys = [headers["Idempotency-Key"] for _, headers, _ in webhook.requests]
    assert keys == [body["key"] for body in webhook.bodies()] and keys[0] == keys[1] != keys[2]
    assert (webhook.requests[0][1]["Authorization"], slack.requests[0][1]["Authorization"]) == ("Bearer canary", None)


def test_the_settings_for_a_single_receiver_keep_a_ticket_a_ticket(start: Callable[..., Clew]) -> None:
    with (Proxy("", ACCEPT) as incidents, Proxy("", ACCEPT) as slos, Proxy("", ACCEPT) as webhook,
          Proxy("", ACCEPT) as slack):
        server = start(f"querier.incidents.alertmanagers={incidents.url}", f"querier.slo.alertmanagers={slos.url}",
                       f"querier.incidents.webhook_url={webhook.url}", f"querier.incidents.slack_url={slack.url}")
        WatchedService("staging", owner="checkout").send(server, range(35, 59), failing=range(53, 59))
        slo = {"service": "orders", "environment": "staging", "target": 99.9}
        assert http("PUT", f"{server.url}/api/slos/orders", json.dumps(slo).encode(), server.headers).status == 200
        wait_until(lambda: all(each.requests for each in (incidents, slos, webhook, slack)), "the tickets")
    for alerts in (incidents.bodies()[0], slos.bodies()[0], webhook.bodies()):
        labels = [alert["labels"] for alert in alerts]
        assert {(each["severity"], each.get("owner")) for each in labels} == {("ticket", "checkout")}
    assert "severity: ticket" in slack.bodies()[0]["text"]


def test_each_receiver_gets_only_its_own_incidents_and_a_muted_one_reaches_none(
    start: Callable[..., Clew], alertmanager: str, pager: tuple[list[dict], int], tmp_path: Path
) -> None:
    alerts, _ = pager
    with Proxy("", ACCEPT) as checkout, Proxy("", ACCEPT) as tickets:
        (tmp_path / "url").write_text(checkout.url + "\n")
        receivers = [
            {"name": "on-call", "alertmanagers": [alertmanager], "tenants": ["a"], "severities": ["page"]},
            {"name": "checkout", "webhook_url_file": str(tmp_path / "url"), "tenants": ["a"], "owners": ["checkout"],
             "environments": ["production"], "slo_alerts": True},
            {"name": "tickets", "webhook_url": tickets.url, "severities": ["ticket"]}]
        server = start("multitenancy_enabled=true", f"querier.incidents.receivers={json.dumps(receivers)}")
        a, b = server.as_tenant("a"), server.as_tenant("b")

        def post(path: str, body: dict, method: str = "POST") -> dict:
            response = http(method, server.url + path, json.dumps(body).encode(), a.headers)
            assert response.status == 200, response
            return response.json()

        def told(webhook: Proxy) -> list[tuple[str, str]]:
            return sorted((body["labels"]["service"], body["event"]) for body in webhook.bodies() if "incident" in body)

        def settle() -> None:
            rounds = server.metric("clew_querier_notification_rounds_total") + 1
            wait_until(lambda: server.metric("clew_querier_notification_rounds_total") > rounds, "a whole round")

        rule = post("/api/mutes", {"filter": {"service": "cart"}, "duration": "1h"})
        for view, environment, name, owner, onset in [
            (a, "production", "orders", "checkout", 42), (a, "production", "cart", "checkout", 46),
            (a, "production", "search", "discovery", 50), (a, "staging", "mail", "checkout", 50),
            (b, "production", "billing", "checkout", 50),
        ]:
            WatchedService(environment, name, owner).send(view, range(25, 59), failing=range(onset, 59))
        wait_judged(server)
        wait_for_states(a, *["open"] * 4)
        wait_for_states(b, "open")
        wait_until(lambda: len(alerts) > 1, "the alerts")
        settle()
        known = http("GET", f"{alertmanager}/api/v2/alerts").json()
        assert sorted((each["labels"]["service"], each["labels"]["owner"]) for each in known) == [
            ("orders", "checkout"), ("search", "discovery")]
        assert (told(checkout), told(tickets)) == ([("orders", "opened")], [("mail", "opened")])
        assert tickets.bodies()[0]["labels"]["severity"] == "ticket"

        [search] = list_incidents(a, owner="discovery")
        post("/api/mutes", {"filter": {"incident": search["id"]}, "until_worse": True})
        wait_until(lambda: len(http("GET", f"{alertmanager}/api/v2/alerts").json()) == 1, "a resolved alert")
        for service in ("orders", "cart"):
            post(f"/api/slos/{service}", {"service": service, "environment": "production", "target": 99.9}, "PUT")
        wait_until(lambda: any("slo" in body for body in checkout.bodies()), "the alert of an SLO")
        rounds = server.metric("clew_querier_slo_evaluations_total") + 1
        wait_until(lambda: server.metric("clew_querier_slo_evaluations_total") > rounds, "a whole evaluation")
        assert [(body["slo"], body["labels"]["owner"]) for body in checkout.bodies()
                if "slo" in body and body["labels"]["severity"] == "page"] == [("orders", "checkout")]

        assert http("DELETE", f"{server.url}/api/mutes/{rule['id']}", headers=a.headers).status == 204
        wait_until(lambda: ("cart", "unmuted") in told(checkout), "the incident that is no longer muted")
        assert told(checkout) == [("cart", "unmuted"), ("orders", "opened")]


def test_an_slo_alert_has_its_own_cause_and_its_alertmanager_gets_no_incidents(
    start: Callable[..., Clew], alertmanager: str, pager: tuple[list[dict], int], tmp_path: Path
) -> None:
    alerts, _ = pager
    slos = tmp_path / "slos.yaml"
    slos.write_text(f"slos: [{{name: a, service: web, operation: '{PRODUCTS}', faster_than: 100ms, target: 99.9}}]")
    # A webhook that is down shows when incidents are being sent.
    (port,) = free_ports(1)
    server = start(f"querier.slo.path={slos}", f"querier.slo.alertmanagers={alertmanager}",
                   "querier.slo.ui_url=https://clew.example",
                   f"querier.incidents.slack_url=http://127.0.0.1:{port}/services/canary")
    shop = Storefront(server)
    shop.send(range(-24, 0), catalog_fails=range(-6, 0), payments_fails=range(-6, 0))
    annotations = wait_until(lambda: alerts, "the alert")[0]["annotations"]
    assert "catalog" in annotations["cause"] and annotations["summary"].endswith(annotations["cause"])
    assert "payments" not in annotations["cause"] and "<" not in annotations["cause"]
    assert annotations["description"].endswith("used up 100.0 times over. Of 48 recent bad requests, 42 are errors.")
    examples = {link.split("/")[-1].split("?")[0].zfill(32) for link in annotations["traces"].split()}
    assert len(examples) == 5 and examples <= shop.failed["catalog"]
    page = dict(parse_qsl(annotations["diagnosis"].split("?")[1]))
    diagnosis = server.get("/api/diagnose", start=page.pop("from"), end=page.pop("to"), **page).json()
    assert [cause["service"] for cause in diagnosis["causes"]] == ["catalog"]

    wait_until(lambda: server.metric("clew_querier_webhook_requests_total") > 1, "a retry")
    assert {alert["labels"]["alertname"] for alert in alerts} == {"SLOErrorBudgetBurn"}
    assert "canary" not in server.log_text()


def test_the_chart_gives_queriers_their_receivers() -> None:
    assert "incidents" not in settings(render(BUCKET))
    assert "pinned_bytes_max: 0" in settings(render(merged(BUCKET, {"incidents": {"pinnedBytesMax": 0}})))
    objects = render(merged(BUCKET, {"networkPolicy": {"webhookPorts": [8443]}, "incidents": {
        "enabled": False, "alertmanagers": ["http://alertmanager:9093"], "pinnedBytesMax": "1GiB",
        "existingSecret": {"name": "hooks", "slackUrlKey": "slack"}}}))
    assert yaml.safe_load(settings(objects))["querier"]["incidents"] == {
        "enabled": False, "alertmanagers": ["http://alertmanager:9093"], "pinned_bytes_max": "1GiB"}
    secret = {"name": "CLEW_QUERIER_INCIDENTS_SLACK_URL",
              "valueFrom": {"secretKeyRef": {"name": "hooks", "key": "slack"}}}
    assert [owner["metadata"]["name"] for owner, pod in pod_specs(objects)
            if secret in (pod["containers"][0].get("env") or [])] == ["clew-querier"]
    egress = named(objects, "NetworkPolicy", "clew-querier")["spec"]["egress"]
    assert {8443, 9093} <= {port["port"] for rule in egress for port in rule["ports"]}


def test_the_chart_has_limited_receivers_and_mute_rules() -> None:
    mute = {"filter": {"service": "cart"}, "author": "ops", "end": "2030-01-01T00:00:00Z"}
    objects = render(merged(BUCKET, {"incidents": {"existingSecret": {"name": "hooks"}, "mutes": [mute], "receivers": [
        {"name": "shop", "slackUrlKey": "slack", "owners": ["shop"], "sloAlerts": True},
        {"name": "on-call", "alertmanagers": ["http://alertmanager:9094"], "severities": ["page"]}]}}))
    assert yaml.safe_load(settings(objects))["querier"]["incidents"] == {"mutes": [mute], "receivers": [
        {"name": "shop", "slack_url_file": "/etc/clew-receivers/slack", "owners": ["shop"], "slo_alerts": True},
        {"name": "on-call", "alertmanagers": ["http://alertmanager:9094"], "severities": ["page"]}]}
    volume = {"name": "receivers", "secret": {"secretName": "hooks"}}
    assert [owner["metadata"]["name"] for owner, pod in pod_specs(objects)
            if volume in pod.get("volumes", [])] == ["clew-querier"]
    egress = named(objects, "NetworkPolicy", "clew-querier")["spec"]["egress"]
    assert {443, 9094} <= {port["port"] for rule in egress for port in rule["ports"]}


@pytest.mark.parametrize("values", [
    {"incidents": {"existingSecret": {"name": "hooks"}}},
    {"incidents": {"existingSecret": {"slackUrlKey": "slack"}}},
    {"incidents": {"receivers": [{"name": "a", "slackUrlKey": "slack"}]}},
    {"config": {"querier": {"incidents": {"receivers": [{"name": "a", "slack_url": "https://hooks.example/a"}]}}}},
    {"config": {"querier": {"incidents": {"slack_url": "https://hooks.example/a"}}}},
])
def test_the_chart_takes_webhooks_only_from_a_secret(values: dict) -> None:
    assert "incidents.existingSecret" in refusal(values)
