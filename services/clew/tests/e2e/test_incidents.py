"""Simulated incidents, diagnosed without hints, and the data of `make demo`."""

import json
import pathlib
import re
import subprocess
import sys
import time

import pytest

from cluster import wait_until
from harness import clean_env, http, run_clew
from matrix import with_sample
from watched_service import list_incidents, wait_judged

SIMULATOR = pathlib.Path(__file__).parents[4] / "loadtest/diagnose"
sys.path.append(str(SIMULATOR))

import demo  # noqa: E402
import incidents  # noqa: E402
import scenarios  # noqa: E402

README = (SIMULATOR.parents[1] / "README.md").read_text()
# Every run cuts the same traces into the same minutes. The last one is incomplete.
SECOND_OF_MINUTE = 25
# These need more traffic: one for ten failures, the other to tell its version from chance.
FEW_FAILURES = {"rare-exception", "failing-rollout"}
DEMO_CAUSES = {("own_time", "catalog"), ("error", "payments"), ("queue", "notifications"), ("call", "cartstore")}


@pytest.fixture(scope="module")
def tenants(clew_of_module):
    # Spans are sent at full speed, so on a busy machine a query waits long for them to be indexed.
    return clew_of_module("multitenancy_enabled=true", "querier.leader_wait=25s")


def otlp_url(server):
    return server.otlp_http.removesuffix("/v1/traces")


def recent_end():
    """Far enough in the past to ask as of a minute later."""
    return (int(time.time()) // 60 - 2) * 60 + SECOND_OF_MINUTE


def get(server, tenant, path, **parameters):
    answer = server.get(path, headers={"X-Scope-OrgID": tenant}, **parameters)
    assert answer.status == 200, answer
    return answer.json()


@pytest.mark.parametrize("name", with_sample(scenarios.SCENARIOS, "bad-pod", "pool", "harmless-release"))
def test_an_incident_is_diagnosed_and_the_verdict_holds(tenants, name):
    scenario = scenarios.SCENARIOS[name]
    rate = 90 if name in FEW_FAILURES else 40
    case = incidents.Case(name, seed=1, rate=rate, minutes=max(6, scenario.min_minutes))
    sent = incidents.send_case(case, otlp_url(tenants), recent_end())
    assert all(count >= incidents.MIN_AFFECTED for count in sent.affected["now"]), sent
    for when, offset in incidents.OFFSETS.items():
        diagnosis = incidents.diagnose(tenants.url, case.tenant, sent.end + offset)
        outcome, reason = incidents.judge(scenario, sent.affected[when], diagnosis)
        assert outcome in incidents.PASSING, f"{when}: {reason}: {diagnosis['verdict']}"


@pytest.mark.parametrize(("causes", "affected", "outcome"), [
    ([("own_time", "catalog", "catalog-7d9c5-1")], 10, "right"),
    ([("own_time", "catalog", "catalog-7d9c5-2")], 10, "MISS"),
    ([("call", "catalog", "catalog-7d9c5-1")], 10, "MISS"),
    ([], 10, "MISS"),
    ([], 9, "few"),
    ([("own_time", "catalog", "catalog-7d9c5-1"), ("own_time", "cart", "cart-7d9c5-1")], 9, "WRONG"),
])
def test_the_scorer_checks_kind_service_and_attribute(causes, affected, outcome):
    diagnosis = {"causes": [
        {"kind": kind, "service": service, "only": [{"attribute": "resource.k8s.pod.name", "value": pod}]}
        for kind, service, pod in causes
    ]}
    assert incidents.judge(scenarios.SCENARIOS["bad-pod"], [affected], diagnosis)[0] == outcome


@pytest.fixture(scope="module")
def end(tenants):
    """Loads the demo, and returns the time at which it ends."""
    end = recent_end()
    demo.load(otlp_url(tenants), "demo", seed=1, end=end * 1000)
    return end


def test_the_readme_shows_what_the_demo_gives(tenants, end):
    """Figures must be equal. Times may differ, and an ellipsis stands for the rest of a text."""
    command, sample = re.search(r"(?s)```sh\nclew (diagnose .*?)\n```\s+```text\n(.*?)```", README).groups()
    done = run_clew(*command.split(), "--url", tenants.url, "--tenant", "demo", "--end", str(end))
    assert re.match(".*".join(map(re.escape, re.split(r"…|\S+T[\d:]+Z", sample))), done.stdout), done

    path, body, sample = re.search(r"(?s)(/api/slos/\w+) -d '(.*?)'.*?```json\n(.*?)```", README).groups()
    assert http("PUT", tenants.url + path, body.encode(), {"X-Scope-OrgID": "demo"}).status == 200
    (slo,) = wait_until(lambda: get(tenants, "demo", "/api/slos")["slos"], "the SLO")
    assert json.loads(sample).items() <= slo.items()


def test_the_demo_shows_its_incidents_errors_and_release(tenants, end):
    # A new user takes a while to look.
    for delay in (0, 300):
        causes = get(tenants, "demo", "/api/diagnose", end=end + delay)["causes"]
        assert {(cause["kind"], cause["service"]) for cause in causes} == DEMO_CAUSES
        assert {cause["service"] for cause in causes if cause.get("release")} == {"catalog"}
        # Staging runs other versions of all services, which explains nothing.
        versions = [(cause["service"], only["value"]) for cause in causes for only in cause["only"]
                    if only["attribute"] == "resource.service.version"]
        assert versions == [("catalog", "2.3.0")]

    group = get(tenants, "demo", "/api/errors", end=end)["groups"][0]
    assert (group["service"], group["exception_type"]) == ("payments", "java.lang.NullPointerException")
    assert group["new"]
    (release,) = get(tenants, "demo", "/api/changes", end=end)["releases"]
    assert (release["service"], release["version"], release["verdict"]) == ("catalog", "2.3.0", "slower")


def test_the_demo_has_open_and_past_incidents(tenants, end):
    wait_judged(tenants)
    found = list_incidents(tenants.as_tenant("demo"))
    assert [(each["state"], each["causes"][0]["service"]) for each in found] == [
        ("open", "notifications"), ("open", "payments"), ("open", "catalog"), ("ended", "cartstore")]
    assert found[2]["release"]["version"] == "2.3.0"
    assert f"*{found[2]['verdict']}*" in README


def run_demo(url, *options):
    return subprocess.run([sys.executable, str(SIMULATOR / "demo.py"), "--http", url, *options], env=clean_env(),
                          capture_output=True, text=True, timeout=300, check=False)


@pytest.mark.own_server
@pytest.mark.long
def test_the_demo_loads_into_a_server_with_default_settings(server):
    done = run_demo(otlp_url(server), "--url", server.url)
    assert re.findall(r"(?m)^  (open|ended) ", done.stdout) == ["open", "open", "open", "ended"], done
    assert done.returncode == 0 and "clew diagnose" in done.stdout, done.stderr
    assert server.found_ids("{ span.gen_ai.usage.input_tokens > 0 }")


def test_the_demo_says_how_to_start_a_server(clew):
    done = run_demo(otlp_url(clew(run=False)))
    assert done.returncode == 1 and "make run" in done.stderr, done.stderr
