"""A verdict names what users feel, and does not depend on the second at which the data ends."""

import json
import re
import time

import pytest

from matrix import with_sample
from proxied_app import Fault, ProxiedApp

PHASES = range(0, 60, 10)
OUTAGES = {
    "unrouted-503": Fault(stops_after=25),
    "unrouted-404": Fault(stops_after=25, unrouted_status=404),
    "refused": Fault(stops_after=25, loses_routes_after=1_000),
    "no-client-spans": Fault(stops_after=25, has_client_spans=False, unrouted_status=502),
}
SLOS = {
    "conflicts": ("kind = server", "span.http.response.status_code = 409"),
    "orders": ('name = "POST /orders"', "span.order.declined = true"),
}


def open_slo(name, total, bad):
    queries = {"total": f'{{ resource.service.name = "app" && {total} }}', "bad": f"{{ {bad} }}"}
    ratio = {key: {"metricSource": {"type": "clew", "spec": {"query": query}}} for key, query in queries.items()}
    spec = {"service": "app", "indicator": {"spec": {"ratioMetric": ratio}}, "objectives": [{"target": 0.995}]}
    return json.dumps({"apiVersion": "openslo/v1", "kind": "SLO", "metadata": {"name": name}, "spec": spec})


def diagnose(server, fault, phase=20, **parameters):
    end = (int(time.time()) // 60 - 1) * 60 + phase
    ProxiedApp(fault, end).send(server)
    return server.get_json("/api/diagnose", start=end - 3_600, end=end, **parameters)


def blamed(found):
    return [(cause["kind"], cause["service"]) for cause in found["causes"]]


def percent(text):
    return float(re.search(r"([\d.]+) %", text)[1])


@pytest.mark.parametrize(("name", "phase"), with_sample(
    [(name, phase) for name in OUTAGES for phase in PHASES],
    ("unrouted-503", 0), ("unrouted-503", 40), ("unrouted-404", 20), ("no-client-spans", 10)))
def test_an_outage_behind_a_proxy(server, name, phase):
    fault = OUTAGES[name]
    found = diagnose(server, fault, phase)
    assert blamed(found)[0] == ("error", "app" if fault.has_client_spans else "proxy"), found["verdict"]
    assert blamed(found)[-1] == ("call", "redis") and all(kind != "mix" for kind, _ in blamed(found))
    assert 95 <= percent(found["headline"]) <= 99, found["headline"]
    assert "app has stopped" in found["verdict"]
    assert ("connection refused" in found["causes"][0]["summary"]) == fault.has_client_spans


@pytest.mark.parametrize("phase", with_sample(PHASES, 30))
def test_pauses_between_retries_belong_to_the_callee(server, phase):
    found = diagnose(server, Fault(throttled_share=0.3), phase)
    assert blamed(found) == [("error", "pay.example")]
    assert re.search(r"POST /orders requests take 2\.\d s", found["headline"]), found["headline"]


@pytest.mark.parametrize("phase", with_sample(PHASES, 50))
def test_a_slow_customer_is_named_with_its_own_latency(server, phase):
    found = diagnose(server, Fault(slow_customer="initech"), phase)
    assert blamed(found) == [("call", "shop")]
    assert "initech" in found["headline"] and re.search(r"\b1\.[3-7] s", found["headline"]), found["headline"]


@pytest.mark.parametrize("phase", with_sample(PHASES, 0))
def test_a_few_milliseconds_are_no_cause(server, phase):
    assert blamed(diagnose(server, Fault(jitter_share=0.15), phase)) == []


@pytest.mark.parametrize("status", with_sample([400, 409, 422], 422))
def test_a_sudden_rise_of_any_4xx_is_a_cause(server, status):
    found = diagnose(server, Fault(status=status))
    assert blamed(found) == [("error", "app")]
    assert str(status) in found["verdict"]


@pytest.mark.parametrize("phase", with_sample(PHASES, 40))
def test_two_unrelated_faults_stay_two(server, phase):
    found = diagnose(server, Fault(read_only_after=100, provider_delay_ms=1_500), phase)
    assert sorted(blamed(found)) == [("call", "pay.example"), ("error", "shop")]
    assert all(cause["exclusive_share"] <= 1 for cause in found["causes"])


def test_an_slo_is_diagnosed_by_its_own_rule(clew, tmp_path):
    for name, conditions in SLOS.items():
        (tmp_path / f"{name}.yaml").write_text(open_slo(name, *conditions))
    server = clew(f"querier.slo.path={tmp_path}")
    found = diagnose(server, Fault(status=409, declines=True), slo="conflicts")
    assert blamed(found) == [("error", "app")] and "409" in found["verdict"], found["verdict"]
    # A declined order has the status 200. Half of those that are not in conflict are declined.
    found = server.get("/api/diagnose", slo="orders").json()
    assert blamed(found) == [("error", "app")], found["verdict"]
    assert "miss the SLO orders" in found["headline"] and 15 <= percent(found["headline"]) <= 35, found["headline"]
    assert server.found_ids(found["causes"][0]["query"]) and found["causes"][0]["slow_traces"]
