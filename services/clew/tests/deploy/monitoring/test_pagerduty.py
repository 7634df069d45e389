"""Whom PagerDuty would wake, and what Teams shows before a card is opened."""

import json
from collections.abc import Callable
from pathlib import Path

from cluster import wait_until
from harness import Clew, run_clew
from proxy import Proxy
from storefront import Storefront
from watched_service import WatchedService, accept, list_incidents

ACCEPT = [(202, {}, b"{}")] * 20


def receivers(*given: dict) -> str:
    return f"querier.incidents.receivers={json.dumps(given)}"


def pagerduty(name: str, proxy: Proxy, **filters: list[str]) -> dict:
    return {"name": name, "pagerduty_routing_key": "0" * 32, "pagerduty_url": proxy.url, **filters}


def wait_notified(server: Clew) -> None:
    """Waits for a whole round, which sends all that is due."""
    name = "clew_querier_notification_rounds_total"
    rounds = server.metric(name) + 2
    wait_until(lambda: server.metric(name) >= rounds, "a round of notifications")


def test_tickets_are_only_sent_on_request(start: Callable[..., Clew]) -> None:
    with Proxy("", ACCEPT) as default, Proxy("", ACCEPT) as both:
        server = start(receivers(pagerduty("default", default), pagerduty("both", both, severities=["page", "ticket"])))
        WatchedService("staging").send(server, range(35, 59), failing=range(53, 59))
        wait_until(lambda: both.requests, "the ticket")
        wait_notified(server)
        assert both.bodies()[0]["payload"]["severity"] == "warning" and not default.requests


def test_an_incident_keeps_its_key_through_a_change_and_a_restart(start: Callable[..., Clew]) -> None:
    with Proxy("", ACCEPT) as proxy:
        server = start(receivers(pagerduty("pager", proxy)))
        Storefront(server).send(range(-25, 0), payments_fails=range(-6, 0))
        wait_until(lambda: proxy.requests, "the page")
        [incident] = list_incidents(server)
        # A fault is news again when its mute ends.
        assert run_clew("mute", "add", "--all", "--for", "1h", "--url", server.url).returncode == 0
        wait_until(lambda: list_incidents(server)[0]["timeline"][-1]["kind"] == "muted", "the mute")
        [rule] = server.get("/api/mutes").json()["mutes"]
        assert run_clew("mute", "remove", rule["id"], "--url", server.url).returncode == 0
        wait_until(lambda: len(proxy.requests) > 1, "the change")
        wait_notified(server)
        assert server.stop() == 0
        server.start()
        assert accept(server, incident).status == 204
        wait_until(lambda: proxy.bodies()[-1]["event_action"] == "resolve", "the end")
        wait_notified(server)
        events = proxy.bodies()
        assert len({event["dedup_key"] for event in events}) == 1, events
        assert [event["event_action"] for event in events].count("resolve") == 1


def wait_evaluated(server: Clew) -> None:
    """Waits for the end of an evaluation of the SLOs, which stores what has been delivered."""
    name = "clew_querier_slo_evaluations_total"
    rounds = server.metric(name)
    wait_until(lambda: server.metric(name) > rounds, "an evaluation")


def test_the_alerts_of_slos_are_neither_repeated_nor_left_open_by_a_restart(
    start: Callable[..., Clew], tmp_path: Path
) -> None:
    def define(*names: str) -> None:
        slos = [{"name": name, "service": "orders", "target": 99.9} for name in names]
        (tmp_path / "slos.yaml").write_text(json.dumps({"slos": slos}))

    def restart_with(*names: str) -> None:
        server.kill9()
        before = len(webhook.requests)
        define(*names)
        server.start()
        wait_until(lambda: len(webhook.requests) > before, "a notification")
        wait_evaluated(server)

    def events() -> list[tuple[str, str]]:
        return [(body["slo"], body["status"]) for body in webhook.bodies()]

    with Proxy("", ACCEPT) as pager, Proxy("", ACCEPT) as webhook:
        define()
        server = start("querier.incidents.enabled=false", f"querier.slo.path={tmp_path / 'slos.yaml'}", receivers(
            {**pagerduty("pager", pager, severities=["page"]), "slo_alerts": True},
            {"name": "program", "webhook_url": webhook.url, "slo_alerts": True}))
        WatchedService().send(server, range(30, 60), failing=range(30, 60))
        restart_with("a", "b")
        assert events() == [("a", "firing"), ("b", "firing")]
        restart_with("b")
        assert events()[2:] == [("a", "resolved")]
        restart_with()
        assert events()[3:] == [("b", "resolved")]
    assert webhook.bodies()[2]["headline"] == "orders: the error budget of a is burning too fast"
    keys = [event["dedup_key"] for event in pager.bodies()]
    assert [event["event_action"] for event in pager.bodies()] == ["trigger", "trigger", "resolve", "resolve"]
    assert keys[:2] == keys[2:]


def test_a_refused_event_is_not_repeated_and_a_throttled_one_waits(start: Callable[..., Clew]) -> None:
    with (Proxy("", [(400, {}, b"{}")] * 20) as refusing, Proxy("", [(429, {}, b"{}")] * 20) as throttling,
          Proxy("", [(503, {}, b"{}")] * 20) as failing):
        server = start(receivers(pagerduty("a", refusing), pagerduty("b", throttling), pagerduty("c", failing)))
        Storefront(server).send(range(-25, 0), payments_fails=range(-6, 0))
        wait_until(lambda: len(failing.requests) > 2, "two retries after an outage")
        assert (len(refusing.requests), len(throttling.requests)) == (1, 1)


def test_a_card_has_a_preview_and_a_test_says_what_it_proves(start: Callable[..., Clew]) -> None:
    with Proxy("", ACCEPT) as teams:
        server = start(receivers({"name": "chat", "teams_url": teams.url}))
        done = run_clew("receivers", "test", "--url", server.url)
        [message] = teams.bodies()
    card = message["attachments"][0]["content"]
    assert {message["summary"], card["fallbackText"], card["speak"]} == {"Test notification from Clew"}
    assert done.returncode == 0 and "does not prove a card" in done.stdout
