"""Every number is that of the spans which its link finds."""

import json
import subprocess
import sys
import time

import pytest

from cluster import wait_until
from demo_data import load_demo
from figures import LinkCheck, measure
from ledger import CLIENT, attribute
from map_traces import Traces
from repository import ROOT
from watched_service import wait_judged

RECORDINGS = ROOT.parent / "shared" / "programs"
CASES = [(index.parents[1] / "run.py", name) for index in sorted(RECORDINGS.glob("**/recordings/index.json"))
         for name in json.loads(index.read_text())]
MINUTES, ONSET = 22, 5 * 60 - 41


def test_every_link_of_the_demo(clew):
    server = clew()
    end = load_demo(server)
    wait_judged(server)
    check = LinkCheck(server, end - 3_600, end)
    check.diagnoses()
    check.diagnoses(service="payments", environment="production")
    for follow in (check.incidents, check.services, check.usage, check.changes):
        follow()
    whole = LinkCheck(server, end - 86_400, int(time.time()) // 60 * 60 + 60)

    def has_counted_all():
        slos = server.get_json("/api/slos")["slos"]
        return all(slo["total"] == measure(server, {"q": slo["query"]["total"], **whole.range}) for slo in slos)

    wait_until(has_counted_all, "SLOs that have counted all requests")
    whole.slos()
    assert check.wrong + whole.wrong == []
    assert check.pages == {"diagnosis", "errors", "incidents", "service", "map", "usage", "changes"} and whole.pages


@pytest.mark.long
@pytest.mark.parametrize(("script", "name"), CASES, ids=[name for _, name in CASES])
def test_every_link_of_a_recording(server, tmp_path, script, name):
    """The recordings are not part of the repository. Without them, this has no cases."""
    prefix, otlp = server.headers["x-scope-orgid"], server.otlp_url
    # Its status says whether the causes are right, which is not the question here.
    done = subprocess.run([sys.executable, script, "--api", server.url, "--otlp", otlp, "--cases", name,
                           "--prefix", prefix, "--save", tmp_path], capture_output=True, text=True, check=False)
    assert (tmp_path / f"{name}.json").exists(), done.stderr
    end = json.loads((tmp_path / f"{name}.json").read_text())["end"]
    check = LinkCheck(server.as_tenant(f"{prefix}-{name}"), end - 3_600, end)
    for follow in (check.diagnoses, check.services, check.usage, check.changes):
        follow()
    assert check.wrong == []


def diagnose(server, outcome):
    """A request a second. From 41 seconds into a minute on, `outcome` makes them go wrong."""
    traces, end = Traces(server), int(time.time()) // 60 * 60
    traces.now = end * 10**9
    for second in range(1, MINUTES * 60):
        root = traces.add("shop", ago=MINUTES - second // 60, after_ms=second % 60 * 1_000 + 500, ms=20,
                          name="POST /orders")
        query = traces.add("shop", root, kind=CLIENT, name="INSERT orders", ms=4, db__system="postgresql")
        if second >= MINUTES * 60 - ONSET:
            outcome(second, root, query)
    traces.send()
    check = LinkCheck(server, end - MINUTES * 60, end)
    check.diagnoses()
    assert check.wrong == []
    return server.get_json("/api/diagnose", **check.range)["causes"][0], end


def throw(span, exception):
    span.status.code = 2
    span.events.add(name="exception", attributes=[attribute("exception.type", exception)])


def test_a_share_and_its_link_begin_with_the_second_of_the_onset(server):
    def outcome(_, root, query):
        root.status.code = 2
        throw(query, "ReadOnly")

    cause, end = diagnose(server, outcome)
    assert cause["headline"].startswith("100 % of POST /orders requests fail: ReadOnly"), cause
    assert (cause["to_rate"], cause["affected"]["to"], cause["affected"]["requests"]) == (1, 1, ONSET)
    assert (cause["spans"]["count"], cause["spans"]["start"]) == (ONSET, end - ONSET)


def test_a_part_does_not_read_as_all(server):
    cause, _ = diagnose(server, lambda second, root, _: second != MINUTES * 60 - 100 and throw(root, "Broken"))
    assert cause["headline"].startswith("99.6 % of POST /orders requests fail: Broken"), cause


def test_an_exception_gets_only_its_own_share(server):
    exceptions = ["Often", "Often", "Rare", "Seldom", "Scarce", None, None, None, None, None]
    cause, _ = diagnose(server, lambda second, root, _: (name := exceptions[(second - 1) % 10]) and throw(root, name))
    assert cause["headline"].startswith("50 % of POST /orders requests fail, 20 % with Often in shop"), cause
    assert (cause["affected"]["failed"], cause["harmed_requests"]["count"], cause["spans"]["count"]) == (130, 52, 52)


def test_the_link_of_rejections_finds_them(server):
    cause, _ = diagnose(server, lambda _, root, __: root.attributes.append(attribute("http.response.status_code", 429)))
    assert cause["rejected"] and cause["spans"]["count"] == cause["affected"]["bad_spans"]["count"] == ONSET, cause
