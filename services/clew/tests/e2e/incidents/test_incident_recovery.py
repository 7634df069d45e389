"""An incident stays the same one through a crash, a failover and a restore of the catalog."""

from typing import Any

import pytest

from cluster import Cluster, wait_until
from harness import Json, run_clew
from separate_metastore import Apart
from watched_service import MESSAGE, WatchedService, kinds, wait_for_states

FAILING = range(20, 30)
FROZEN = ["id", "onset", "baseline_start", "baseline_end"]


def open_incident(server: Any) -> tuple[WatchedService, Json]:
    orders = WatchedService()
    orders.send(server, range(25), failing=FAILING)
    return orders, wait_for_states(server, "open")[0]


def assert_goes_on_and_ends(server: Any, orders: WatchedService, before: Json) -> None:
    wait_until(lambda: wait_for_states(server, "open")[0]["causes"][0]["message"] == MESSAGE, "its texts")
    orders.send(server, range(25, 40), failing=FAILING)
    (after,) = wait_for_states(server, "ended")
    assert [after[field] for field in FROZEN] == [before[field] for field in FROZEN]
    assert (after["end"], after["requests_hit"]) == (orders.time(FAILING.stop), 150)
    assert kinds(after) == ["onset", "recovery", "opened", "ended"]
    assert after["causes"][0]["examples"] == before["causes"][0]["examples"]


@pytest.mark.own_server
def test_a_crash_and_a_restart_without_watching(server: Any) -> None:
    orders, before = open_incident(server)
    server.kill9()
    assert_goes_on_and_ends(server.start(), orders, before)

    assert server.stop() == 0
    server.settings.append("querier.incidents.enabled=false")
    wait_for_states(server.start(), "ended")
    listed = run_clew("incidents", "--url", server.url).stdout
    assert before["id"] in listed and "not watching for incidents: querier.incidents.enabled" in listed


@pytest.mark.long
def test_the_node_that_watches_is_killed(clew: Any) -> None:
    cluster = Cluster(clew, settings=["metastore.shards=3"])
    cluster.wait_healthy()
    orders, before = open_incident(cluster.nodes[0])
    watching = wait_until(lambda: [node for node in cluster.nodes if node.metric("clew_querier_incidents_open")],
                          "the watcher")
    watching[0].kill9()
    assert_goes_on_and_ends(cluster.alive()[0], orders, before)
    watching[0].start()
    assert {wait_for_states(node, "ended")[0]["id"] for node in cluster.nodes} == {before["id"]}


@pytest.mark.long
def test_the_catalog_is_restored_from_a_backup(clew: Any) -> None:
    apart = Apart(clew, members=1, ingesters=1)
    orders, before = open_incident(apart.nodes[0])
    apart.flush()
    assert apart.clew("catalog", "backup").returncode == 0
    apart.lose_metastores()
    apart.start_metastores()
    apart.restore("restore")
    apart.wait_restored()
    assert_goes_on_and_ends(apart.nodes[0], orders, before)
