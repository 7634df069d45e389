"""`clew demo`, on its own server and on a given one."""

import json
import pathlib
import re
import subprocess
import time

import pytest

import browser
from cluster import wait_until
from demo_data import DEMO_CAUSES, load_demo
from harness import BINARY, Clew, Start, clean_env, http, run_clew
from repository import ROOT
from watched_service import list_incidents, wait_judged

README = (ROOT / "README.md").read_text()


@pytest.fixture(scope="module")
def process(clew_of_module: Start) -> Clew:
    return clew_of_module("multitenancy_enabled=true", "querier.leader_wait=25s")


@pytest.fixture(scope="module")
def shop(process: Clew) -> Clew:
    return process.as_tenant("demo")


@pytest.fixture(scope="module")
def end(shop: Clew) -> int:
    return load_demo(shop)


def test_the_readme_shows_what_the_demo_gives(shop: Clew, end: int) -> None:
    """Figures must be equal. Times may differ, and an ellipsis stands for the rest of a text."""
    command, sample = re.findall(r"(?s)```sh\nclew (diagnose .*?)\n```\s+```text\n(.*?)```", README)[0]
    done = run_clew(*command.split(), "--url", shop.url, "--tenant", "demo", "--end", str(end))
    assert re.match(".*".join(map(re.escape, re.split(r"…|\S+T[\d:]+Z", sample))), done.stdout), done.stdout

    path, body, sample = re.findall(r"(?s)(/api/slos/\w+) -d '(.*?)'.*?```json\n(.*?)```", README)[0]
    assert http("PUT", shop.url + path, body.encode(), shop.headers).status == 200
    assert any(json.loads(sample).items() <= slo.items() for slo in shop.get("/api/slos").json()["slos"])


def test_the_demo_shows_its_causes_errors_and_release(shop: Clew, end: int) -> None:
    # After `--once`, a new user takes a while to look.
    for delay in (0, 300):
        causes = shop.get("/api/diagnose", end=end + delay).json()["causes"]
        assert {(cause["kind"], cause["service"]) for cause in causes} == DEMO_CAUSES
        assert {cause["service"] for cause in causes if cause.get("release")} == {"catalog"}
        # Staging stays on the old version, which explains nothing.
        versions = [(cause["service"], only["value"]) for cause in causes for only in cause["only"]
                    if only["attribute"] == "resource.service.version"]
        assert versions == [("catalog", "2.3.0")]

    group = shop.get("/api/errors", end=end).json()["groups"][0]
    assert (group["service"], group["exception_type"]) == ("payments", "java.lang.NullPointerException")
    assert group["new"]
    (release,) = shop.get("/api/changes", end=end).json()["releases"]
    assert (release["service"], release["version"], release["verdict"]) == ("catalog", "2.3.0", "slower")


@pytest.mark.usefixtures("end")
def test_the_demo_has_logs_owners_and_slos_and_sound_instrumentation(shop: Clew) -> None:
    for query in ('{ "Compiled the price rules again" }', '{ resource.service.owner = "purchase" }',
                  "{ span.gen_ai.usage.input_tokens > 0 }"):
        assert shop.found_ids(query), query
    slos = {slo["name"]: slo for slo in shop.get("/api/slos").json()["slos"]}
    assert slos["demo-checkout"]["good"] < slos["demo-checkout"]["total"]
    assert slos["demo-search"]["budgetLeft"] > 0.5
    assert shop.get("/api/usage").json()["findings"] == []
    documents = {document["name"] for document in shop.get_json("/api/documents")["documents"]}
    assert documents >= {"demo-shop", "demo-failures", "demo-flag"}


@pytest.mark.usefixtures("end")
def test_the_demo_has_open_and_past_incidents(process: Clew, shop: Clew) -> None:
    wait_judged(process)
    found = {each["causes"][0]["service"]: each for each in list_incidents(shop)}
    assert {service: each["state"] for service, each in found.items()} == {
        "notifications": "open", "payments": "open", "catalog": "open", "cartstore": "ended"}
    assert len(list_incidents(shop)) == len(found)
    assert found["catalog"]["release"]["version"] == "2.3.0"
    assert f"*{found['catalog']['verdict']}*" in README


@pytest.mark.usefixtures("end")
def test_no_labels_overlap_on_the_map_of_the_demo(process: Clew) -> None:
    browser.runner("ui_map.mjs")("demo", process, tenant="demo")


def test_its_own_server_gets_live_traffic_and_leaves_nothing_behind(clew: Start, tmp_path: pathlib.Path) -> None:
    own, other = clew(run=False), clew(run=False)
    addresses = ["--otlp-grpc-addr=127.0.0.1:0", "--otlp-http-addr=127.0.0.1:0", "--set=rpc_addr=127.0.0.1:0"]
    # These variables are meant for another cluster.
    env = clean_env({"TMPDIR": str(tmp_path), "CLEW_URL": other.url, "CLEW_BUCKET_URL": str(other.data)})
    with own.log.open("wb") as log:
        own.process = subprocess.Popen([BINARY, "demo", f"--http-addr=127.0.0.1:{own.http_port}", *addresses],
                                       stdout=log, stderr=log, env=env)
    wait_until(lambda: re.search(r"(?m)^  open +catalog", own.log_text()), "an open incident", 300)
    assert f"Open {own.url}/" in own.log_text() and list(tmp_path.iterdir())
    later = int(time.time()) + 1
    wait_until(lambda: own.found_ids("{}", start=later, end=later + 600), "live traffic")
    assert own.stop() == 0
    assert not list(tmp_path.iterdir()) and not other.data.exists()


def test_a_server_that_takes_nothing_is_explained(clew: Start, process: Clew) -> None:
    done = run_clew("demo", "--otlp-url", clew(run=False).otlp_http)
    assert done.returncode == 1 and "starts a server of its own" in done.stderr, done
    done = run_clew("demo", "--url", process.url)
    assert done.returncode == 1 and "--tenant" in done.stderr, done
