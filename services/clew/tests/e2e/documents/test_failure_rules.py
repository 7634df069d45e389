"""A rule says which spans are failures, and all that counts failures follows it."""

import secrets
from pathlib import Path

from cluster import Cluster, wait_until
from harness import Clew, Json, Start, run_checked
from json_requests import send
from ledger import Ledger, request, span
from service_hour import Hour
from watched_service import list_incidents, wait_for_states, wait_judged

CONFLICT = {"filter": '{ resource.service.name = "booking" && span.http.response.status_code = 409 }',
            "status": "error"}
NOT_FOUND = {"filter": "{ span.http.response.status_code = 404 }", "status": "ok"}
FILE = """\
failure_rules:
  - name: conflict
    filter: '{ span.http.response.status_code = 409 }'
    status: error
"""


def is_marked(server: Clew, code: int) -> bool:
    """Sends a span outside of the services under test, and tells whether a rule has matched it."""
    probe = span(secrets.token_bytes(16), secrets.token_bytes(8), kind=1, http__response__status_code=code)
    assert Ledger(server).send(request([probe], "probe"))
    return "clew.failure_rule" in str(server.get_complete(f"/api/v2/traces/{probe.trace_id.hex()}"))


def put_rules(server: Clew, **rules: Json) -> None:
    """The last rule must be about 404."""
    for name, rule in rules.items():
        assert send(server, "PUT", f"/api/failure-rules/{name}", rule).status == 200
    wait_until(lambda: is_marked(server, 404), "the rules at the distributor")


def count(hour: Hour, condition: str) -> float:
    series = hour.get("/api/metrics/query", q=f"{{ {condition} }} | count_over_time()")["series"]
    return sum(each.get("value", 0) for each in series)


def send_traffic(server: Clew) -> Hour:
    """From minute 45 on, half of the bookings get 409, and half of the calls to the catalog 404."""
    hour = Hour(server)
    for minute in range(20, 55):
        for number in range(30):
            is_hit = minute >= 45 and number % 2 == 1
            at = {"minute": minute, "after_ms": 1_000 * number, "ms": 20 + number % 5}
            booking = hour.add("booking", name="POST /book", http__response__status_code=409 if is_hit else 200, **at)
            # The usual rejections of its own calls must not make the failures of booking look ordinary.
            hour.add("booking", booking, kind=3, name="GET", peer__service="prices", status=2 * (number == 0),
                     http__response__status_code=429 if number == 0 else 200)
            code = 404 if is_hit else 200
            page = hour.add("shop", name="GET /page", **at)
            call = hour.add("shop", page, kind=3, name="GET", status=2 * is_hit, http__response__status_code=code)
            hour.add("catalog", call, name="GET /item", ms=5, http__response__status_code=code)
    hour.send()
    return hour


def test_health_errors_slos_diagnoses_and_incidents_follow_the_rules(clew: Start) -> None:
    server = clew("multitenancy_enabled=true")
    ruled, plain = server.as_tenant("ruled"), server.as_tenant("plain")
    put_rules(ruled, conflict=CONFLICT, missing=NOT_FOUND)
    hour, control = send_traffic(ruled), send_traffic(plain)
    incident = {"start": hour.end - 900, "end": hour.end - 300}

    for tenant, failures, good in [(ruled, {"booking": 150}, 900), (plain, {}, 1_050)]:
        assert send(tenant, "PUT", "/api/slos/book", {"service": "booking", "target": 99}).status == 200
        assert [(slo["good"], slo["total"]) for slo in tenant.get_json("/api/slos")["slos"]] == [(good, 1_050)]
        services = tenant.get_json("/api/service-health", **incident)["services"]
        assert {each["name"]: each["failures"] for each in services if each["failures"]} == failures

    groups = {group["exception_type"]: group for group in ruled.get_json("/api/errors", **incident)["groups"]}
    assert set(groups) == {"HTTP 409", "HTTP 429"} and groups["HTTP 409"]["count"] == 150
    assert "conflict" in groups["HTTP 409"]["message"]
    steady = ruled.get_json("/api/errors", start=hour.end - 420, end=hour.end - 300, baseline_start=hour.end - 900,
                            baseline_end=hour.end - 420)["groups"]
    assert {group["exception_type"]: group.get("ordinary") for group in steady} == {"HTTP 409": None, "HTTP 429": True}

    def causes(tenant: Clew) -> set[tuple[str, bool]]:
        found = tenant.get_json("/api/diagnose", about="errors", **incident)["causes"]
        return {(cause["service"], cause.get("rejected", False)) for cause in found}

    assert causes(ruled) == {("booking", False)}
    assert len(causes(plain)) == 2 and all(is_rejected for _, is_rejected in causes(plain))
    wait_judged(server)
    [opened] = wait_for_states(ruled, "open")
    assert "booking" in opened["verdict"] and "catalog" not in str(opened)
    assert "catalog" in str(list_incidents(plain))

    assert count(hour, 'span.clew.sent_status = "error" && status = ok') == 150
    assert count(hour, 'span.clew.sent_status = "unset" && status = error') == 150
    assert count(control, "span.clew.failure_rule != nil") == 0


def test_a_retry_counts_once_whatever_became_of_the_rule(clew: Start) -> None:
    server = clew()
    hour = Hour(server)
    for _ in range(10):
        hour.add("booking", http__response__status_code=409)
    hour.send()
    server.flush()
    for is_removed in (False, True):
        if is_removed:
            run_checked("document", "remove", "failure-rule", "conflict", f"--url={server.url}")
            wait_until(lambda: not is_marked(server, 409), "the end of the rule")
        else:
            put_rules(server, conflict=CONFLICT | {"filter": "{ .http.response.status_code = 409 }"}, last=NOT_FOUND)
            assert count(hour, "status = error") == 0, "stored spans stay as they are"
        hour.send()
        for _ in ("in the head", "in blocks"):
            assert (count(hour, "kind = server"), count(hour, "kind = server && status = error")) == (10, 10)
            [booking] = [each for each in hour.get("/api/service-health")["services"] if each["name"] == "booking"]
            assert (booking["requests"], booking["failures"]) == (10, 10)
            server.flush()


def test_every_distributor_has_the_rules_after_a_failover_and_a_restart(clew: Start, tmp_path: Path) -> None:
    cluster, file = Cluster(clew), tmp_path / "rules.yaml"
    cluster.wait_healthy()
    first, *others = cluster.nodes
    file.write_text(FILE)
    assert "created" in run_checked("document", "apply", str(file), f"--url={first.url}").stdout
    first.kill9()
    for node in others:
        wait_until(lambda node=node: is_marked(node, 409), "the rule")
    first.start()
    cluster.wait_healthy()
    assert is_marked(first, 409) and not is_marked(first, 200)


def test_mistakes_and_too_many_rules_are_refused(server: Clew) -> None:
    for change, message in [({"status": "unset"}, "`error` or `ok`"), ({"filter": "{ }"}, "every span"),
                            ({"filter": "{ traceDuration > 1s }"}, "cannot read traceDuration"),
                            ({"description": "x" * 1_024}, "1024 bytes")]:
        refused = send(server, "PUT", "/api/failure-rules/a", CONFLICT | change)
        assert refused.status == 400 and message in refused.text, refused
    statuses = [send(server, "PUT", f"/api/failure-rules/{number}", CONFLICT).status for number in range(51)]
    assert statuses == [200] * 50 + [429]
