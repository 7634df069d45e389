"""Incidents through HTTP, the command line and MCP, and who may accept one."""

import json
import re
from typing import Any

import pytest

from assistant import Assistant
from cluster import wait_until
from harness import http, run_clew
from tokens import bearer, new_token
from watched_service import (
    MESSAGE,
    OPERATION,
    REQUESTS_PER_MINUTE,
    WatchedService,
    accept,
    kinds,
    list_incidents,
    send_open_and_ended,
    wait_for_states,
    wait_judged,
)


@pytest.fixture(scope="module")
def server(clew_of_module: Any, tmp_path_factory: Any) -> Any:
    """As the tenant `a` sees it, with a token that may do everything."""
    file = tmp_path_factory.mktemp("incidents") / "access.yaml"
    tokens = {name: new_token(file, name, "--rights", rights, "--tenants", tenants) for name, rights, tenants in [
        ("admin", "read,write,operate,delete", "*"), ("viewer", "read", "b"), ("alice", "operate", "b")]}
    server = clew_of_module("multitenancy_enabled=true", f"access.file={file}")
    server.tokens = tokens
    return as_tenant(server, "a")


def as_tenant(server: Any, name: str) -> Any:
    view = server.as_tenant(name)
    view.headers |= bearer(server.tokens["admin"])
    return view


@pytest.fixture(scope="module")
def story(server: Any) -> Any:
    slo = json.dumps({"service": "orders", "target": 99.9}).encode()
    assert http("PUT", server.url + "/api/slos/checkout", slo, server.headers).status == 200
    return send_open_and_ended(server)


def command(server: Any, *arguments: str, who: str = "admin") -> Any:
    return run_clew("incidents", *arguments, "--url", server.url, "--tenant", server.headers["x-scope-orgid"],
                    env={"CLEW_TOKEN": server.tokens[who]})


def test_an_incident_has_its_period_cause_and_impact(server: Any, story: Any) -> None:
    orders, opened, ended = story
    assert (opened["onset"], opened.get("end"), opened["requests_hit"]) == (orders.time(35), None, 150)
    assert (ended["onset"], ended["end"], ended["requests_hit"]) == (orders.time(40), orders.time(46), 180)
    assert (opened["slos"], ended["slos"], ended["duration_seconds"]) == (["orders/checkout"], [], 360)
    assert (kinds(opened), kinds(ended)) == (["onset", "opened"], ["onset", "recovery", "opened", "ended"])
    for incident in (opened, server.get(f"/api/incidents/{opened['id']}").json()):
        (cause,), (endpoint,) = incident["causes"], incident["endpoints"]
        assert (cause["service"], cause["message"], incident["notes"]) == ("orders", MESSAGE, [])
        assert (endpoint["operation"], endpoint["failed"]) == (OPERATION, 150)
        assert 0.5 in cause["series"]["values"] and incident["baseline_end"] <= incident["onset"]
        assert server.trace_spans(cause["examples"]["bad"]["trace_id"])


def test_parameters_select_incidents(server: Any, story: Any) -> None:
    orders, opened, ended = story
    for parameters, expected in [
        ({"state": "ended"}, [ended]), ({"service": "search"}, [ended]), ({"limit": 1}, [opened]),
        ({"slo": "checkout"}, [opened]), ({"slo": "orders/checkout"}, [opened]), ({"slo": "out"}, []),
        ({"environment": "staging"}, [ended]), ({"environment": "<none>"}, []),
        ({"namespace": "shop"}, [opened, ended]), ({"namespace": "billing"}, []),
        ({"start": orders.time(45)}, [opened, ended]), ({"start": orders.time(46)}, [opened]),
        ({"end": orders.time(40)}, [opened]), ({"end": orders.time(35)}, []), ({"since": "90d"}, [opened, ended]),
    ]:
        found = list_incidents(server, **parameters)
        assert [each["id"] for each in found] == [each["id"] for each in expected], parameters
    assert server.get("/api/incidents", limit=1).json()["total"] == 2


def test_wrong_requests_are_refused_with_the_reason(server: Any, story: Any) -> None:
    _, opened, ended = story
    for method, path, status, reason in [
        ("GET", "?state=new", 400, "open, ended or accepted"), ("GET", "?limit=0", 400, "from 1 to"),
        ("GET", "?start=now&end=now-1h", 400, "before end"), ("GET", "/latest", 400, "16 hexadecimal"),
        ("GET", f"/{opened['id']}?format=pdf", 400, "json or markdown"), ("GET", "/" + "0" * 16, 404, "no incident"),
        ("DELETE", f"/{opened['id']}", 405, "GET"), ("GET", f"/{opened['id']}/accept", 405, "POST"),
        ("POST", f"/{ended['id']}/accept", 409, "has ended"),
    ]:
        response = http(method, f"{server.url}/api/incidents{path}", headers=server.headers)
        assert response.status == status and reason in response.text, (path, response)
    for arguments in (["--accept"], ["--accept", "--state", "open"], ["latest"], [opened["id"], "--since", "1h"]):
        assert command(server, *arguments).returncode == 2, arguments


def test_tenants_are_separate(server: Any, story: Any) -> None:
    opened, other, both = story[1], as_tenant(server, "other"), as_tenant(server, "other|a")
    assert list_incidents(other) == [] and command(other).stdout == "No incidents.\n"
    assert other.get(f"/api/incidents/{opened['id']}").status == accept(other, opened).status == 404
    assert [each["tenant"] for each in list_incidents(both)] == ["a", "a"]
    assert accept(both, opened).status == 400


def test_texts_stay_texts_in_terminals_and_markdown(server: Any, story: Any) -> None:
    orders, opened, ended = story
    listed, shown, markdown = (command(server, *arguments).stdout
                               for arguments in ([], [opened["id"]], [opened["id"], "--markdown"]))
    assert listed.splitlines()[2].split()[:7] == [ended["id"], "ended", orders.time(40), "6", "min", "~180", "staging"]
    assert "\x1b" not in listed + shown + markdown
    for text in (shown, markdown):
        assert MESSAGE.replace("\x1b", r"\u{1b}") in text and "about 150" in text and "Timeline" in text
        assert f"{server.url}/#/incidents/{opened['id']}?tenant=a" in text
    outside_code = re.sub(r"(?<!`)(`+)(?!`).*?(?<!`)\1(?!`)", "", markdown)
    assert not re.search(r"[<@`]|a\.example", outside_code), markdown
    assert json.loads(command(server, ended["id"], "--json").stdout) == ended


def test_the_command_and_the_tool_take_a_scope(server: Any, story: Any) -> None:
    assistant = Assistant(server, server.headers, prefix="")
    for found in (json.loads(command(server, "--environment=staging", "--json").stdout),
                  assistant.call("incidents", environment="staging")):
        assert [each["id"] for each in found["incidents"]] == [story[2]["id"]]


def test_an_assistant_goes_from_the_list_to_the_exception(server: Any, story: Any) -> None:
    assistant = Assistant(server, server.headers, prefix="")
    (listed,) = assistant.call("incidents", state="open")["incidents"]
    shown = assistant.call("incidents", id=listed["id"])
    assert shown["link"].endswith(f"/#/incidents/{story[1]['id']}?tenant=a") and shown["requests_hit"] == 150
    events = assistant.call("span_details", **shown["causes"][0]["examples"]["bad"])["events"]
    assert {"event.0.exception.type": "Declined"} in events
    assert "no incident" in assistant.error("incidents", id="0" * 16)


def test_an_operator_accepts_a_change_and_it_opens_nothing_more(server: Any, story: Any) -> None:
    tenant, orders = as_tenant(server, "b"), WatchedService()
    orders.send(tenant, range(25, 50), slow=range(45, 50))
    (incident,) = wait_for_states(tenant, "open")
    assert accept(server, story[1], bearer(server.tokens["alice"])).status == 403
    refused = command(tenant, incident["id"], "--accept", who="viewer")
    assert refused.returncode == 1 and "403" in refused.stderr, refused
    assert command(tenant, incident["id"], "--accept", who="alice").returncode == 0
    assert accept(tenant, incident).status == 204
    assert re.search(f"a change was requested.*alice.*{incident['id']}/accept", server.log_text())

    orders.send(tenant, range(50, 58), slow=range(50, 58))
    wait_judged(tenant)
    (accepted,) = list_incidents(tenant)
    assert (accepted["state"], kinds(accepted)) == ("accepted", ["onset", "opened", "accepted"])
    assert accepted["timeline"][-1]["text"] == "Accepted as the new normal by alice"


def test_each_owner_accepts_their_own_faults(server: Any) -> None:
    tenant = as_tenant(server, "shared")
    services = [WatchedService(name=name, owner=owner) for name, owner in [("a", "red"), ("b", "red"), ("c", "blue")]]
    for service in services:
        service.start = services[0].start
        service.send(tenant, range(45, 50), failing=range(45, 50))
    # Without a baseline, no incident opens before all three are there.
    for service in services:
        service.send(tenant, range(25, 45))

    def states() -> dict[str, str]:
        return {fault["service"]: fault["state"] for each in list_incidents(tenant) for fault in each["faults"]}

    wait_until(lambda: len(states()) == len(services), "three faults")
    wait_judged(tenant)
    (incident,) = list_incidents(tenant)
    refused = accept(tenant, incident)
    assert refused.status == 409 and "one of blue, red" in refused.text
    assert command(tenant, incident["id"], "--accept", "--owner", "green").returncode == 1
    for _ in range(2):
        assert command(tenant, incident["id"], "--accept", "--owner", "red").returncode == 0
    assert states() == {"a": "accepted", "b": "accepted", "c": "open"}
    (incident,) = list_incidents(tenant)
    assert (incident["state"], incident["owner"], kinds(incident)[-1]) == ("open", "blue", "accepted")
    assert accept(tenant, incident).status == 204
    wait_for_states(tenant, "accepted")


def test_a_deletion_removes_only_the_texts_that_may_be_taken_from_its_traces(server: Any) -> None:
    tenant = as_tenant(server, "deleting")
    orders, billing = WatchedService(), WatchedService("test", "billing")
    for service in (orders, billing):
        service.send(tenant, range(25, 50), failing=range(45, 50))
    wait_judged(tenant)
    examples = json.dumps(wait_for_states(tenant, "open", "open"))

    def delete_one(condition: str) -> set[str]:
        """Returns the services whose incidents still have their texts."""
        found = tenant.get("/api/search", q=f'{{ resource.service.name = "orders" && {condition} }}', limit=500,
                           start=orders.start + 46 * 60, end=orders.start + 50 * 60).json()["traces"]
        trace = next(each["traceID"].zfill(32) for each in found if each["traceID"] not in examples)
        assert http("POST", f"{server.url}/api/deletions?traceID={trace}", headers=tenant.headers).status == 200
        return {cause["service"] for each in list_incidents(tenant) for cause in each["causes"]
                if cause.get("message") == MESSAGE}

    assert delete_one("status != error") == {"orders", "billing"}
    assert delete_one("status = error") == {"billing"}


def test_an_incident_goes_with_the_last_trace_that_has_one_of_its_names(server: Any) -> None:
    tenant, orders = as_tenant(server, "forgetting"), WatchedService()
    orders.send(tenant, range(25, 50), failing=range(45, 50))
    wait_judged(tenant)
    wait_for_states(tenant, "open")
    found = tenant.get("/api/search", q="{}", limit=1_000, start=orders.start, end=orders.start + 3_600).json()
    last, *others = (each["traceID"].zfill(32) for each in found["traces"])
    assert len(others) + 1 == 25 * REQUESTS_PER_MINUTE

    def delete(traces: list[str]) -> None:
        query = "&".join(f"traceID={trace}" for trace in traces)
        response = http("POST", f"{server.url}/api/deletions?{query}", headers=tenant.headers)
        assert response.status == 200 and response.json()["traces"] == len(traces), response

    delete(others)
    assert len(list_incidents(tenant)) == 1
    delete([last])
    assert list_incidents(tenant) == []


def test_a_muted_cause_is_expected_and_its_rule_is_described(server: Any) -> None:
    tenant, orders = as_tenant(server, "muting"), WatchedService()
    rule = json.dumps({"filter": {"service": "orders"}, "duration": "1h", "comment": "known"}).encode()
    assert http("POST", f"{server.url}/api/mutes", rule, tenant.headers).status in (200, 201)
    orders.send(tenant, range(25, 50), failing=range(45, 50))
    (incident,) = wait_for_states(tenant, "open")
    (fault,) = tenant.get(f"/api/incidents/{incident['id']}").json()["faults"]
    assert fault["muted_by"].endswith("by admin: known")
    (cause,) = tenant.get("/api/diagnose", start=orders.time(40), end=orders.time(50)).json()["causes"]
    assert cause["expected"]
