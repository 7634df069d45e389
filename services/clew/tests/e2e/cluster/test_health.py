"""The verdict on a cluster: at /status/health, in commands and on pages. `make chaos` checks it for every fault."""

import contextlib
import json

import pytest

import browser
from cluster import Cluster, ClusterLedger, wait_until
from faulty_store import FaultyStore
from harness import Clew, Start, http, run_clew
from stores import moto, s3_settings
from verdicts import VerdictChecker, fetch_verdict, is_down, is_healthy, lacks, runbooks

# Requests give up soon when there is no leader.
IMPATIENT = ["metastore.shards=3", "metastore.timeout=2s", "distributor.leader_wait=1s", "querier.leader_wait=1s"]


def exit_codes(node: Clew) -> tuple[int, ...]:
    status = ["cluster", "status", "--addr", node.rpc_addr]
    health = ["health", "--url", node.url]
    commands = [status, [*status, "--check"], health, [*health, "--cluster"]]
    return tuple(run_clew(*command).returncode for command in commands)


@pytest.mark.xdist_group("load")
def test_the_verdict_follows_the_nodes_that_die(clew: Start) -> None:
    cluster = Cluster(clew, settings=IMPATIENT)
    first, second, third = cluster.nodes
    first.errors_expected = True
    checker = VerdictChecker(cluster, ClusterLedger(cluster))
    checker.check(first, is_healthy)

    third.kill9()
    checker.check(first, lacks(third))
    wait_until(lambda: exit_codes(first) == (0, 3, 0, 3), "the exit codes of a degraded cluster")

    second.kill9()
    verdict = checker.check(first, is_down)
    assert verdict["problems"][0]["advice"].startswith("Start node-1 or node-2.")
    assert verdict["topology_age_seconds"] is not None
    assert exit_codes(first) == (1, 4, 0, 4)
    shown = run_clew("cluster", "status", "--addr", first.rpc_addr).stdout
    assert shown.startswith(verdict["headline"]) and "node-1:leader" not in shown and "node-2:leader" not in shown
    status = json.loads(run_clew("cluster", "status", "--json", "--addr", first.rpc_addr).stdout)
    assert is_down(status["verdict"]) and [node["alive"] for node in status["nodes"]] == [True, False, False]
    assert verdict["headline"] in http("GET", first.url + "/status/cluster", headers={"Accept": "text/html"}).text

    # A process that starts alone has no topology, and is not ready.
    first.kill9()
    first.start(wait=False)
    wait_until(lambda: is_down(fetch_verdict(first)), "a verdict from a starting process")
    second.start(wait=False)
    checker.check(first, lacks(third))


def test_pages_say_once_that_the_cluster_is_down(clew: Start) -> None:
    use = browser.runner("ui_cluster.mjs")
    cluster = Cluster(clew, settings=IMPATIENT)
    cluster.wait_healthy()
    first, *others = cluster.nodes
    first.errors_expected = True
    for node in others:
        node.kill9()
    wait_until(lambda: is_down(fetch_verdict(first)), "an outage")
    use("down", first)


def test_the_verdict_names_a_failing_bucket(clew: Start) -> None:
    with contextlib.closing(moto()) as store, contextlib.closing(FaultyStore(store.port)) as proxy:
        server = clew(*s3_settings(proxy.port, "/verdict"))
        server.errors_expected = True
        proxy.denies = lambda _: True

        def names_the_denial() -> bool:
            verdict = fetch_verdict(server)
            assert runbooks(verdict) == ["ClewBucketErrors"] and "denies access" in verdict["problems"][0]["error"]
            return (verdict["health"], verdict["writes"], verdict["queries"]) == ("degraded", "full", "partial")

        wait_until(names_the_denial, "a failing bucket")
        proxy.denies = lambda _: False
        wait_until(lambda: not runbooks(fetch_verdict(server)), "a working bucket")
