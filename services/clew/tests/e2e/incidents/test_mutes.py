"""Mute rules, severities and owners through HTTP and the command line, and ordinary 404s."""

import json
import random
import time
from typing import Any

import pytest

from cluster import wait_until
from harness import http, run_clew
from ledger import CLIENT, ERROR, request, span
from scoped_services import send_services
from tokens import bearer, new_token
from watched_service import WatchedService, kinds, list_incidents, wait_for_states, wait_judged


def test_rules_need_a_permission_survive_a_crash_and_leave_things_visible(clew: Any, tmp_path: Any) -> None:
    file = tmp_path / "access.yaml"
    tokens = {name: new_token(file, name, "--rights", rights)
              for name, rights in [("viewer", "read,write"), ("jo", "mute")]}
    configured = "[{filter: {service: search}, author: ops, end: 2100-01-01T00:00:00Z}]"
    server = clew(f"access.file={file}", "access.anonymous_status=true", f"querier.incidents.mutes={configured}")
    server.headers = bearer(tokens["viewer"])

    def mute(*arguments: str, who: str = "jo") -> Any:
        return run_clew("mute", *arguments, "--url", server.url, "--token", tokens[who])

    def listed(**parameters: object) -> list[tuple[str, str, bool]]:
        found = list_incidents(server, **parameters)
        return [(each["causes"][0]["service"], each["severity"], "mute" in each) for each in found]

    services = [WatchedService("production", "orders", "checkout"), WatchedService("staging", "mail", "growth"),
                WatchedService("production", "search")]
    for service, onset in zip(services, (40, 45, 50), strict=True):
        service.send(server, range(25, 58), failing=range(onset, 58))
    wait_judged(server)
    orders, *_ = wait_for_states(server, "open", "open", "open")
    assert listed() == [("orders", "page", False), ("mail", "ticket", False), ("search", "page", True)]
    assert (listed(owner="growth"), listed(muted="true")) == ([listed()[1]], [listed()[2]])
    health = server.get("/api/service-health", owner="checkout").json()
    assert [(each["name"], each["owner"]) for each in health["services"]] == [("orders", "checkout")]

    [group] = server.get("/api/errors", service="orders").json()["groups"]
    arguments = ("add", "--error-group", group["id"], "--for", "2h", "--comment", "expected")
    assert "mute" in mute(*arguments, who="viewer").stderr
    added = mute(*arguments)
    assert "by jo: expected" in added.stdout, added
    server.kill9()
    server.start()
    assert listed()[0] == ("mail", "ticket", False) and len(listed(muted="true")) == 2
    errors = server.get("/api/errors").json()
    assert [("mute" in each) for each in errors["groups"]] == [False, True, True]
    assert errors["total"] == sum(each["count"] for each in errors["groups"])

    own, other = json.loads(mute("list", "--json", who="viewer").stdout)["mutes"]
    assert "querier.incidents.mutes" in mute("remove", other["id"]).stderr
    assert mute("remove", own["id"]).returncode == 0
    assert kinds(server.get(f"/api/incidents/{orders['id']}").json())[-2:] == ["muted", "unmuted"]


def send_proxied(server: Any, start: int, minutes: range, not_found: range, refused: range) -> None:
    """A proxy calls a backend. Every fifth call may get a 404, and the others may lose their responses."""
    rng, proxy, backend = random.Random(minutes.start), [], []
    for minute in minutes:
        for number in range(60):
            trace, root, call = rng.randbytes(16), rng.randbytes(8), rng.randbytes(8)
            is_missing = minute in not_found and number % 5 == 0
            is_lost = minute in refused and not is_missing
            common = {"name": "GET", "start": (start + 60 * minute + number) * 10**9 + 10**8, "duration": 20_000_000}
            code = 404 if is_missing else 200
            proxy += [span(trace, root, status=ERROR * is_lost, **common),
                      span(trace, call, root, kind=CLIENT, status=ERROR * (is_missing or is_lost),
                           http__response__status_code=502 if is_lost else code, **common)]
            backend.append(span(trace, rng.randbytes(8), call, http__response__status_code=code, **common))
    body = request(proxy, "proxy").SerializeToString() + request(backend, "backend").SerializeToString()
    headers = {**server.headers, "Content-Type": "application/x-protobuf"}
    assert http("POST", server.otlp_http, body, headers).status == 200


def test_ordinary_404s_are_no_failures_anywhere_and_hide_no_outage(server: Any) -> None:
    start = (int(time.time()) // 60 - 60) * 60
    send_proxied(server, start, range(5, 40), not_found=range(60), refused=range(0))
    wait_judged(server)
    assert list_incidents(server) == []
    window = {"start": start + 25 * 60, "end": start + 40 * 60}
    assert server.get("/api/diagnose", **window).json()["causes"] == []
    [group] = server.get("/api/errors", **window).json()["groups"]
    assert (group["ordinary"], group["new"], group["count"]) == (True, False, 15 * 12)
    assert {edge["health"] for edge in server.get("/api/service-graph", **window).json()["edges"]} == {"healthy"}

    send_proxied(server, start, range(40, 58), not_found=range(60), refused=range(44, 50))
    wait_judged(server)
    [outage] = wait_for_states(server, "ended")
    assert outage["duration_seconds"] == 6 * 60


@pytest.mark.long
@pytest.mark.own_server
def test_a_tenant_that_falls_silent_opens_an_incident(server: Any) -> None:
    """It takes nine minutes, because only spans that arrive in time count."""
    service = WatchedService()
    service.send(server, range(40, 60))
    for minute in range(60, 65):
        wait_until(lambda: time.time() > service.start + 60 * minute + 35, "the next minute", timeout=120)  # noqa: B023
        service.send(server, range(minute, minute + 1))
    [incident] = wait_until(lambda: list_incidents(server), "the incident", timeout=400)
    assert (incident["silent_environments"], incident["onset"]) == (["production"], service.time(65))
    assert incident["severity"] == "page" and "collectors" in incident["verdict"]


def test_a_rise_in_404s_is_a_finding(server: Any) -> None:
    start = (int(time.time()) // 60 - 60) * 60
    send_proxied(server, start, range(5, 40), not_found=range(30, 60), refused=range(0))
    window = {"start": start + 5 * 60, "end": start + 40 * 60}
    [cause] = server.get("/api/diagnose", **window).json()["causes"]
    assert (cause["kind"], cause["service"], cause["rejected"], cause["to_rate"]) == ("error", "backend", True, 0.2)
    assert cause["headline"] == "20 % of the calls from proxy to backend are rejected: HTTP 404"
    assert len(server.get("/api/search", q=cause["query"], limit=500, **window).json()["traces"]) == 10 * 12
    assert {edge["health"] for edge in server.get("/api/service-graph", **window).json()["edges"]} == {"failing"}


def test_a_rule_may_name_a_database_and_must_have_a_period(server: Any) -> None:
    send_services(server)

    def add(*arguments: str) -> Any:
        tenant = server.headers["x-scope-orgid"]
        return run_clew("mute", "add", *arguments, "--url", server.url, "--tenant", tenant)

    assert "warning" not in add("--service", "apple-db", "--environment", "production", "--for", "1h").stderr
    assert "matches no service" in add("--service", "apple-db", "--environment", "staging", "--for", "1h").stderr

    day = time.strftime("%Y-%m-%d", time.gmtime(time.time() + 3 * 86_400))
    # Brisbane is ten hours ahead of UTC all year.
    local = ("--service", "api", "--start", f"{day}T16:00:00", "--time-zone", "Australia/Brisbane")
    never = add(*local, "--for", "2h", "--between", "22:00-23:00")
    assert never.returncode == 1 and f"first period begins at {day}T12:00:00Z" in never.stderr
    added = add(*local, "--for", "7d", "--between", "22:00-23:00")
    assert f"next period: {day}T12:00:00Z to {day}T13:00:00Z" in added.stdout, added
    assert f"until {day}T08:00:00Z" in add(*local, "--for", "2h").stdout
