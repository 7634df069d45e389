"""An SLO has one answer, whether rollups or spans give it, or says that it is incomplete."""

import json

import pytest

from cluster import wait_until
from compaction import FAST, command
from harness import http, run_clew
from ledger import Ledger
from sampling import counted, sampled
from slo_counts import BY_ATTRIBUTE, define, send
from slos import ERROR, slos, stored_records

BY_ID = '{ resource.service.name = "shop" && name =~ "GET /user/[0-9]+" }'
REPLACE_IDS = "ingester.replace_ids=true"


def counts(server):
    return {name: (slo["good"], slo["total"]) for name, slo in slos(server).items()}


def error_ratio(server, name):
    """The values in PromQL, and the warnings."""
    query = f'slo:sli_error:ratio_rate30m{{sloth_slo="{name}"}}'
    response = server.get("/prometheus/api/v1/query", query=query).json()
    return [float(series["value"][1]) for series in response["data"]["result"]], response.get("warnings", [])


def check(server, name, *options):
    return run_clew("slo", "check", name, "--url", server.url, *options).returncode


def test_what_rollups_cannot_decide_is_counted_from_spans_or_incomplete(clew):
    server = clew(*FAST, "compactor.window=1s", REPLACE_IDS)
    ledger = Ledger(server)
    send(ledger, 6, name="GET /user/17")
    send(ledger, 2, name="GET /user/18", status=ERROR)
    send(ledger, 5, name="GET /")
    server.flush()
    define(server, "early", filter=BY_ID)
    assert counts(server) == {"early": (6, 8)}
    wait_until(lambda: stored_records(server), "a stored record")
    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_until(lambda: not server.found_ids("{}"), "the end of the spans")
    define(server, "late", filter=BY_ID, faster_than="1s")
    assert counts(server) == {"early": (6, 8), "late": (0, 0)}
    assert {name: slo["incomplete"] for name, slo in slos(server).items()} == {"early": False, "late": True}
    assert error_ratio(server, "early") == ([pytest.approx(0.25)], [])
    assert "is incomplete" in " ".join(error_ratio(server, "late")[1])
    assert (check(server, "early"), check(server, "late")) == (1, 3)


def test_estimates_do_not_replace_recorded_counts(clew):
    server = clew(*sampled(least=0))
    ledger = Ledger(server)
    for minutes_ago in range(2, 12):
        send(ledger, 40, minutes_ago=minutes_ago)
        if minutes_ago in (4, 8, 11):
            server.flush()
    define(server, "gold", filter=BY_ATTRIBUTE)
    wait_until(lambda: stored_records(server), "a stored record")
    rules = json.dumps({"rules": ["keep 10% after 4s"]}).encode()
    assert http("PUT", f"{server.url}/api/sampling", body=rules).status == 200
    wait_until(lambda: counted(server, "{} | count_over_time() with(extrapolate=false)") < 200, "sampling")
    assert counts(server) == {"gold": (400, 400)}


def test_a_deletion_does_not_lower_counts(clew):
    server = clew(*FAST)
    ledger = Ledger(server)
    define(server, "gold", filter=BY_ATTRIBUTE)
    send(ledger, 30)
    send(ledger, 10, status=ERROR)
    assert counts(server) == {"gold": (30, 40)}
    done = run_clew("delete", "--url", server.url, "--query", "{ status = error }")
    assert done.returncode == 0 and "deleted 10 traces" in done.stdout, done
    assert counts(server) == {"gold": (30, 40)}
    send(ledger, 5)
    server.flush()
    wait_until(lambda: counts(server) == {"gold": (35, 45)}, "later requests count as well")
    server.kill9()
    server.start()
    assert counts(server) == {"gold": (35, 45)}


def test_a_pipeline_checks_the_error_budget(clew):
    server = clew()
    define(server, "orders", target=90)
    assert (check(server, "orders"), check(server, "other")) == (3, 3)
    ledger = Ledger(server)
    send(ledger, 95)
    send(ledger, 5, status=ERROR)
    assert [check(server, "orders", "--budget-min", share) for share in ("25%", "50%", "51%", "0.25")] == [0, 0, 1, 2]


def test_a_preview_counts_from_rollups_or_else_from_the_spans_of_an_hour(clew):
    server = clew()
    ledger = Ledger(server)
    send(ledger, 7)
    send(ledger, 2, status=ERROR)
    send(ledger, 5, minutes_ago=3 * 24 * 60)

    def preview(**fields):
        found = server.get("/api/slo-preview", target=99, **fields).json()
        assert "status" not in found, found
        return sum(found["good"]), sum(found["total"]), len(found["total"]) * found["step_seconds"]
    assert preview(filter='{ resource.service.name = "shop" }') == (12, 14, 7 * 86_400)
    assert preview(filter=BY_ATTRIBUTE) == (7, 9, 3_600)
    assert preview(service="unknown")[:2] == (0, 0)
    assert slos(server) == {}
