"""Faults that the load test puts into its traces, each found with its kind, its place and what is special about it."""

import collections
import json
import re
import subprocess
import time

import pytest

from harness import LOADTEST, clean_env, run_checked, run_clew
from loadtest_command import needs_loadtest

pytestmark = needs_loadtest

MINUTES = 16
FAULT = (12, 15)
# Where requests begin.
ENTRIES = ("storefront", "checkout")


class Shop:
    """A server with traces of the load test's system, a tenant for each fault."""

    def __init__(self, server):
        self.server = server
        self.base = int(time.time()) // 60 * 60 - 60 * MINUTES
        self.start, self.end = (self.base + 60 * minute for minute in FAULT)
        self.send("healthy")
        self.culprit = self.busiest()

    def send(self, tenant, *options):
        command = [LOADTEST, "run", "--traces", "6000", "--base", str(self.base), "--spread", f"{MINUTES}m",
                   "--otlp-url", f"http://{self.server.otlp_grpc}", "--query-url", self.server.url,
                   "--header", f"X-Scope-OrgID={tenant}", *options]
        sent = subprocess.run(command, env=clean_env(), timeout=300, capture_output=True, text=True, check=False)
        assert sent.returncode == 0, sent.stdout + sent.stderr

    def busiest(self):
        """The service with several instances that is called most."""
        query = "{ kind = server } | count_over_time() by (resource.service.name, resource.k8s.pod.name)"
        answer = self.server.get("/api/metrics/query", headers={"X-Scope-OrgID": "healthy"}, q=query,
                                 start=self.base, end=self.base + 60 * MINUTES)
        assert answer.status == 200, answer
        pods = collections.defaultdict(list)
        for series in answer.json()["series"]:
            labels = {label["key"]: label["value"]["stringValue"] for label in series["labels"]}
            pods[labels["resource.service.name"]].append(series["value"])
        several = [name for name, counts in pods.items() if len(counts) > 1 and name not in ENTRIES]
        return max(several, key=lambda name: sum(pods[name]))

    def with_fault(self, fault, service):
        """Sends traces with a fault; the tenant that has them."""
        tenant = f"{fault}-{service}"
        begin, end = FAULT
        self.send(tenant, "--fault", f"{fault},service={service},delay=300ms,from={begin}m,for={end - begin}m")
        return tenant

    def diagnose(self, tenant):
        headers = {"X-Scope-OrgID": tenant}
        found = self.server.get_json("/api/diagnose", headers=headers, start=self.start, end=self.end)
        for cause in found["causes"][:1]:
            assert cause["slow_traces"] and cause["normal_traces"], found
            for trace in cause["slow_traces"] + cause["normal_traces"]:
                spans, message = self.server.trace(trace, headers=headers)
                assert spans and not message, trace
        for about in ("latency", "errors", "traffic"):
            assert sum(cause["exclusive_share"] for cause in found["causes"] if cause["about"] == about) <= 1.0001
        if found["causes"]:
            affected, series = found["affected"], found["series"]
            assert affected == found["causes"][0]["affected"] and affected["to"] > affected["from"], found
            assert (series["figure"], series["baseline"]) == (affected["figure"], affected["from"]), found
            assert series["start"] < series["onset"] == found["causes"][0]["since"], found
        return found


@pytest.fixture(scope="module")
def shop(clew_of_module):
    # Spans are sent at full speed, so on a busy machine a query waits long for them to be indexed.
    return Shop(clew_of_module("multitenancy_enabled=true", "querier.leader_wait=60s", "querier.query_timeout=110s"))


def test_nobody_is_accused_without_a_fault(shop):
    found = shop.diagnose("healthy")
    assert found["causes"] == [] and found["verdict"], found
    assert found["changed"]["requests"] > 0


FAULTS = [
    ("slow-service", "own_time", None),
    ("slow-call", "call", None),
    ("bad-instance", "own_time", "resource.k8s.pod.name"),
    ("bad-version", "own_time", "resource.service.version"),
    ("slow-tenant", "own_time", "span.tenant.id"),
    ("retry-storm", "more_calls", None),
    ("n-plus-one", "more_calls", None),
]


@pytest.mark.parametrize(("fault", "kind", "attribute"), FAULTS)
@pytest.mark.long
def test_a_fault_is_found_with_its_kind_and_attribute(shop, fault, kind, attribute):
    found = shop.diagnose(shop.with_fault(fault, shop.culprit))
    assert found["causes"], found
    cause = found["causes"][0]
    assert (cause["service"], cause["kind"]) == (shop.culprit, kind), json.dumps(found, indent=1)
    if attribute:
        assert attribute in [only["attribute"] for only in cause["only"]], json.dumps(cause, indent=1)


@pytest.mark.long
def test_failures_are_found_where_they_begin(shop):
    found = shop.diagnose(shop.with_fault("failing", shop.culprit))
    assert found["changed"]["about"] == "errors" and found["causes"], found
    cause = found["causes"][0]
    assert (cause["service"], cause["kind"]) == (shop.culprit, "error"), json.dumps(found, indent=1)
    assert (cause["exception"], cause["status"]) == ("PoolExhausted", "out of connections")
    assert cause["to_rate"] > cause["from_rate"]


@pytest.mark.long
def test_a_shifted_mix_is_no_fault_of_a_service(shop):
    found = shop.diagnose(shop.with_fault("mix", ENTRIES[0]))
    assert found["causes"], found
    cause = found["causes"][0]
    assert (cause["kind"], cause["operation"]) == ("mix", "POST /api/export"), json.dumps(found, indent=1)


def test_the_command_says_it_in_plain_words(shop):
    at = ["--url", shop.server.url, "--tenant", "healthy"]
    done = run_checked("diagnose", *at, "--start", str(shop.start), "--end", str(shop.end))
    assert re.match(r"Nothing got worse: p99 (went from|stayed at) \d", done.stdout), done.stdout
    wrong = run_clew("diagnose", *at, "--start", "soon")
    assert wrong.returncode != 0 and "invalid start" in wrong.stderr
