"""Recordings of real programs: the map, the counts and the error groups equal the programs' own ledger."""

import lzma
import re
import time

import pytest

from matrix import with_sample
from real_shop import BUGS, SHOP, assert_logged_exception, events_of, map_counts, own_failures

# isort: split
from recording import RECORDINGS, load_manifest
from replay import Phase, replay, replay_once
from shop_faults import EXPERIMENTS

MANIFEST = load_manifest()
# Calls to these get no answer, so only earlier calls tell who should have given one.
WITH_LOST_SERVER = {"hung-server", "crash-loop", "stopped-service"}


def send(server, name, minutes_ago=1):
    """Returns a time range with only this recording, which crosses the start of a minute."""
    minute = (int(time.time()) // 60 - minutes_ago) * 60
    replay_once(server.otlp_url, server.headers["x-scope-orgid"], name, minute + 5)
    return {"start": minute - 180, "end": minute + 60}


@pytest.mark.parametrize("name", with_sample(
    MANIFEST, "bad-input", "missing-column", "hung-server", "stopped-redis", "rate-limited"))
def test_the_map_equals_the_ledger(server, name):
    if name in WITH_LOST_SERVER:
        send(server, "bad-input", minutes_ago=10)
    window, ledger = send(server, name), MANIFEST[name].ledger
    requests, calls = map_counts(server, window)
    server.flush()
    assert map_counts(server, window) == (requests, calls)
    if name == "cold-start":
        # The pool asks for the isolation level: a real query, but not one of the program.
        calls["orders -> sales"][0] -= 1
    assert calls == ledger.calls
    if name == "crash-loop":
        # The process took some of its spans with it.
        assert 0 < requests["inventory"][0] < ledger.requests["inventory"][0]
        requests["inventory"] = ledger.requests["inventory"]
    assert requests == ledger.requests


@pytest.mark.parametrize(("name", "call", "route"), [
    ("missing-column", "catalog -> products", "GET /api/products/:id/reviews"),
    ("rate-limited", "payments -> provider", "POST /api/checkout"),
    ("wrong-token", "orders -> payments", "POST /api/checkout"),
])
def test_each_failed_request_counts_once_and_a_fault_is_one_group(server, name, call, route):
    errors, ledger = server.get_json("/api/errors", **send(server, name)), MANIFEST[name].ledger
    assert errors["total"] == ledger.requests["traefik"][1], errors["groups"]
    largest = max(errors["groups"], key=lambda group: group["count"])
    assert largest["count"] == ledger.calls[call][1]
    # The proxy's root span has only the method.
    assert [each["operation"] for each in largest["entry_points"]] == [route]


def test_two_type_errors_of_one_route_are_two_groups(server):
    start = send(server, "bad-input", minutes_ago=2)["start"]
    end = send(server, "failing-release")["end"]
    groups = server.get_json("/api/errors", service="frontend", start=start, end=end)["groups"]
    assert sorted(re.search(r"'(\w+)'", group["example_message"])[1] for group in groups) == ["address", "coupon"]
    failures = sum(own_failures(MANIFEST[name].ledger, "frontend") for name in ("bad-input", "failing-release"))
    assert sum(group["count"] for group in groups) == failures


@pytest.mark.parametrize("name", ["bad-input", "exceptions-as-logs"])
def test_logged_exceptions_of_java_node_and_python(server, name):
    window = send(server, name)
    for flush in (False, True):
        if flush:
            server.flush()
        for bug in BUGS.values():
            assert_logged_exception(server, window, MANIFEST[name].ledger, bug)


def test_an_exception_that_javas_agent_sends_as_a_log_record(server):
    window = send(server, "exceptions-as-logs")
    failures = MANIFEST["exceptions-as-logs"].ledger.calls["orders -> sales"][1]
    found = server.found_ids('{ kind = client && "violates check constraint" }', limit=500, **window)
    assert len(found) == failures > 0
    (event,) = [event for span, event in events_of(server, found[0], "orders") if span.name == "INSERT sales.orders"]
    assert event["exception.type"] == "org.postgresql.util.PSQLException" and "log.severity_number" in event
    groups = server.get_json("/api/errors", **window)["groups"]
    named = [(each["exception_type"], each["count"]) for each in groups if "check constraint" in each["message"]]
    assert named == [(event["exception.type"], failures)], groups


def test_a_scenario_has_each_recording_in_its_phase(server):
    end = int(time.time()) // 60 * 60
    phases = [Phase("harmless-release", 1), Phase("missing-column", 1), Phase("harmless-release", 1)]
    sent = replay(server.otlp_url, server.headers["x-scope-orgid"], phases, end, rate=50)
    assert sent.phases == [(end - 180, end - 120), (end - 120, end - 60), (end - 60, end)]
    traces = server.search('{ "UndefinedColumn" }', limit=500, start=end - 180, end=end)["traces"]
    assert {int(trace["startTimeUnixNano"]) // 10**9 // 60 * 60 for trace in traces} == {end - 120}


def test_every_experiment_is_recorded_without_paths_of_a_machine():
    assert {name: each.cause for name, each in MANIFEST.items()} == {
        name: each.cause for name, each in EXPERIMENTS.items()}
    for path in RECORDINGS.glob("*/*.xz"):
        data = lzma.decompress(path.read_bytes())
        for text in (b"/home/", b"/root/", b"/tmp/", b".cache/", b"loadtest/", b"\x09host.name"):
            assert data.find(text) == -1, (path, text)


def test_the_quickstart_shows_what_the_shop_runs():
    page = (SHOP.parents[1] / "docs/guides/quickstart.md").read_text()
    files = ["inventory/tracing.go", "inventory/main.go", "orders/pom.xml", "frontend/package.json",
             "python/requirements.txt", "../live_shop.py"]
    sources = "".join((SHOP / "programs" / name).read_text() for name in files)
    commands = "".join(re.findall(r"```sh\n(.*?)```", page, re.DOTALL))
    go = re.findall(r"```go\n(.*?)```", page, re.DOTALL)
    names = re.findall(r"OTEL_\w+|opentelemetry[\w./:-]+", commands)
    assert go and names
    assert [each for each in go + names if each not in sources] == []
