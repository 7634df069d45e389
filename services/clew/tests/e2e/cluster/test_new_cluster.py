"""What a new cluster stores first is counted like everything after it."""

from collections.abc import Callable

from harness import Clew


def test_a_new_cluster_is_only_ready_at_its_feature_level(clew: Callable[..., Clew]) -> None:
    server = clew(wait=False)
    server.wait_ready()
    status = server.get("/status/cluster").json()
    (node,) = status["nodes"]
    assert status["feature_level"]["level"] == node["feature_levels"]["newest"]
