"""PagerDuty and Teams, test notifications, the filters of receivers and mute rules, and who gets the alerts of SLOs."""

import json
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from chart import BUCKET, merged, named, refusal, render, settings
from cluster import wait_until
from harness import Answer, Clew, http, run_clew
from proxy import Proxy
from storefront import Storefront
from watched_service import WatchedService, accept, list_incidents

ACCEPT = [(202, {}, b"{}")] * 20
ROUTING_KEY = "canary" + "0" * 26
END = "2100-01-01T00:00:00Z"


def with_receivers(*receivers: dict) -> str:
    return f"querier.incidents.receivers={json.dumps(receivers)}"


def send(server: Clew, path: str, body: dict, method: str = "POST") -> Answer:
    return http(method, server.url + path, json.dumps(body).encode(), server.headers)


def command(server: Clew, *arguments: str) -> Any:
    return run_clew(*arguments, "--url", server.url)


def test_pagerduty_and_teams_learn_of_an_incident_and_its_end(start: Callable[..., Clew]) -> None:
    with Proxy("", [(503, {}, f"no key {ROUTING_KEY}".encode()), *ACCEPT]) as pagerduty, Proxy("", ACCEPT) as teams:
        server = start("querier.slo.ui_url=https://clew.example", with_receivers(
            {"name": "pager", "pagerduty_routing_key": ROUTING_KEY, "pagerduty_url": pagerduty.url},
            {"name": "chat", "teams_url": f"{teams.url}/workflows/canary", "environments": ["Pro*"]}))
        Storefront(server).send(range(-25, 0), payments_fails=range(-6, 0))
        wait_until(lambda: len(pagerduty.requests) > 1 and teams.requests, "the notifications")
        [incident] = list_incidents(server)
        link = f"https://clew.example/#/incidents/{incident['id']}"
        trigger = pagerduty.bodies()[1]
        assert (trigger["routing_key"], trigger["event_action"]) == (ROUTING_KEY, "trigger")
        assert (trigger["payload"]["severity"], trigger["payload"]["source"]) == ("critical", "payments")
        assert trigger["links"][0]["href"] == link and "<" not in trigger["payload"]["summary"]

        card = teams.bodies()[0]["attachments"][0]["content"]
        runs = [run for block in card["body"] for run in block["inlines"]]
        assert {run["type"] for run in runs} == {"TextRun"} and "://" not in json.dumps(runs)
        assert "<!channel>" in runs[0]["text"] and card["actions"][0]["url"] == link

        assert accept(server, incident).status == 204
        resolve = {"routing_key": ROUTING_KEY, "event_action": "resolve", "dedup_key": trigger["dedup_key"]}
        wait_until(lambda: resolve in pagerduty.bodies() and len(teams.requests) > 1, "the end")
    assert "cannot notify a webhook" in server.log_text()
    assert "canary" not in server.log_text() + server.get("/status/config").text + server.get("/api/receivers").text


def test_a_test_notification_reaches_one_receiver_or_all(start: Callable[..., Clew]) -> None:
    with (Proxy("", ACCEPT) as pagerduty, Proxy("", ACCEPT) as alertmanager, Proxy("", ACCEPT) as webhook,
          Proxy("", [(404, {}, b"no /services/canary")]) as slack):
        server = start(with_receivers(
            {"name": "pager", "pagerduty_routing_key": ROUTING_KEY, "pagerduty_url": pagerduty.url},
            {"name": "on-call", "alertmanagers": [alertmanager.url]},
            {"name": "program", "webhook_url": webhook.url},
            {"name": "chat", "slack_url": f"{slack.url}/services/canary"},
            {"name": "foreign", "webhook_url": webhook.url, "tenants": ["other"]}))
        one = command(server, "receivers", "test", "pager")
        assert (one.returncode, one.stdout) == (0, "pager: accepted\n"), one
        trigger, resolve = pagerduty.bodies()
        assert trigger["payload"]["summary"] == "Test notification from Clew"
        assert (resolve["event_action"], resolve["dedup_key"]) == ("resolve", trigger["dedup_key"])
        assert [send(server, "/api/receivers/test", {"name": name}).status for name in ("foreign", None)] == [404, 404]
        assert send(server, "/api/receivers/test?name=pager", {}).status == 400
        assert not webhook.requests

        every = command(server, "receivers", "test")
        *accepted, failed = every.stdout.splitlines()
        assert (every.returncode, accepted) == (1, ["pager: accepted", "on-call: accepted", "program: accepted"])
        assert failed.startswith("chat: failed: 404") and "canary" not in failed
        [[alert]] = alertmanager.bodies()
        assert alert["labels"]["alertname"] == "TestNotification" and alert["endsAt"] > alert["startsAt"]
        assert [body["event"] for body in webhook.bodies()] == ["test"]


def test_filters_that_match_nothing_are_warned_of(start: Callable[..., Clew], tmp_path: Path) -> None:
    mutes = (f"querier.incidents.mutes=[{{filter: {{service: ~}}, author: ops, end: '{END}'}}, "
             f"{{filter: {{service: odrers}}, author: ops, end: '{END}'}}]")
    assert "rule 1 mutes nothing" in run_clew("config", "--set", mutes).stderr
    server = start(mutes, with_receivers({"name": "shop", "slack_url_file": str(tmp_path / "url"),
                                          "environments": ["production", "live"], "owners": ["check*"]}))
    assert "rule 1 mutes nothing" in server.log_text()
    assert [rule["id"] for rule in server.get("/api/mutes").json()["mutes"]] == ["settings-2"]
    WatchedService("Production", "orders", "checkout").send(server, range(55, 59))
    WatchedService("Production", "batch-7", "data").send(server, range(55, 59))

    lines = command(server, "receivers").stdout.splitlines()
    assert lines[1].split()[:3] == ["shop", "slack", "incidents"]
    parts = ["rule 1 mutes nothing", 'environment "live" matches no', "service=odrers matches no", 'the owner "data"']
    assert all(part in line for part, line in zip(parts, lines[2:], strict=True)), lines

    refused = send(server, "/api/mutes", {"filter": {"service": None}, "duration": "1h"})
    assert refused.status == 400 and "service: it is empty or null" in refused.text
    for service, is_warned in [("BATCH-*", False), ("batch", True)]:
        added = command(server, "mute", "add", "--service", service, "--for", "1h")
        assert (added.returncode, "matches no service" in added.stderr) == (0, is_warned), added


def test_a_recurring_rule_only_mutes_at_its_times(start: Callable[..., Clew]) -> None:
    server = start()
    WatchedService().send(server, range(55, 59), failing=range(55, 59))
    hour = time.gmtime().tm_hour + 9
    for first, last, is_muted in [(hour + 2, hour - 1, False), (hour - 1, hour + 2, True)]:
        between = f"{first % 24:02}:00-{last % 24:02}:00"
        added = command(server, "mute", "add", "--service", "orders", "--for", "30d", "--between", between,
                        "--time-zone", "Asia/Tokyo", "--weekdays", "mon:fri,sat,sun")
        assert f"{between} Asia/Tokyo every day until" in added.stdout, added
        assert between in command(server, "mute", "list").stdout
        # Each range is a query of its own, so no result is shared.
        now = int(time.time())
        [group] = server.get("/api/errors", start=now - 3600 - 600 * is_muted, end=now).json()["groups"]
        assert ("mute" in group) == is_muted
    refused = command(server, "mute", "add", "--all", "--for", "1d", "--between", "1:00-2:00", "--time-zone", "Berlin")
    assert refused.returncode != 0 and "IANA" in refused.stderr


def test_a_burn_reaches_the_present_owner_once(start: Callable[..., Clew]) -> None:
    with Proxy("", ACCEPT) as former, Proxy("", ACCEPT) as present:
        server = start("querier.incidents.enabled=false", with_receivers(*(
            {"name": owner, "webhook_url": webhook.url, "owners": [owner], "environments": ["production"],
             "slo_alerts": True} for owner, webhook in [("former", former), ("present", present)])))
        old = WatchedService(owner="former")
        old.send(server, range(-130, -125))
        WatchedService(owner="present").send(server, range(30, 59), failing=range(30, 59))
        WatchedService(name="search", owner="nobody").send(server, range(30, 59), failing=range(30, 59))
        health = server.get("/api/service-health", start=old.time(-130), end=old.time(-120)).json()
        assert [service["owner"] for service in health["services"]] == ["former"]

        for service in ("orders", "search"):
            assert send(server, f"/api/slos/{service}", {"service": service, "target": 99.9}, "PUT").status == 200
        wait_until(lambda: present.requests, "the alert")
        rounds = server.metric("clew_querier_slo_evaluations_total") + 1
        wait_until(lambda: server.metric("clew_querier_slo_evaluations_total") > rounds, "a whole evaluation")
        assert [(body["slo"], body["labels"]["severity"]) for body in present.bodies()] == [("orders", "page")]
        assert not former.requests
        assert server.log_text().count("no receiver takes the page of an SLO") == 1


def test_the_chart_has_pagerduty_teams_and_recurring_rules() -> None:
    mute = {"filter": {"service": "batch-*"}, "author": "ops", "end": END,
            "recurrence": {"start_time": "22:00", "end_time": "02:00", "time_zone": "Europe/Berlin"}}
    objects = render(merged(BUCKET, {"incidents": {"existingSecret": {"name": "hooks"}, "mutes": [mute], "receivers": [
        {"name": "chat", "teamsUrlKey": "teams"},
        {"name": "pager", "pagerdutyRoutingKeyKey": "key", "pagerdutyUrl": "https://proxy.example:8443/v2/enqueue"}]}}))
    assert yaml.safe_load(settings(objects))["querier"]["incidents"] == {"mutes": [mute], "receivers": [
        {"name": "chat", "teams_url_file": "/etc/clew-receivers/teams"},
        {"name": "pager", "pagerduty_routing_key_file": "/etc/clew-receivers/key",
         "pagerduty_url": "https://proxy.example:8443/v2/enqueue"}]}
    egress = named(objects, "NetworkPolicy", "clew-querier")["spec"]["egress"]
    assert {443, 8443} <= {port["port"] for rule in egress for port in rule["ports"]}


def test_the_chart_drops_no_field_of_a_filter() -> None:
    mutes = [{"filter": {"service": None}, "author": "ops", "end": END}]
    assert "service" in refusal(merged(BUCKET, {"incidents": {"mutes": mutes}}))
    objects = render(merged(BUCKET, {"config": {"querier": {"incidents": {"mutes": mutes}}}}))
    assert yaml.safe_load(settings(objects))["querier"]["incidents"]["mutes"] == mutes


@pytest.mark.parametrize("key", ["teams_url", "pagerduty_routing_key"])
def test_the_chart_takes_credentials_only_from_a_secret(key: str) -> None:
    values = {"config": {"querier": {"incidents": {"receivers": [{"name": "a", key: "https://hooks.example/a"}]}}}}
    assert "incidents.existingSecret" in refusal(values)
