"""The data of `clew demo`."""

import datetime
from typing import Any

from cluster import when_complete
from harness import Clew, run_checked

DEMO_CAUSES = {("own_time", "catalog"), ("error", "payments"), ("queue", "notifications"), ("call", "cartstore")}
MINUTES_SINCE_RELEASE = 18


def load_demo(server: Clew) -> int:
    """Returns the end of the last whole minute. Up to there, every run has the same figures."""
    tenant = [f"--tenant={name}" for name in server.headers.values()]
    run_checked("demo", "--once", "--url", server.url, *tenant, timeout=300)
    # A query waits only seconds for acknowledged spans to be indexed.
    when_complete(lambda: server.trace_spans("ff" * 16))
    release: dict[str, Any] = server.get("/api/changes", service="catalog").json()["releases"][0]
    return int(datetime.datetime.fromisoformat(release["since"]).timestamp()) + 60 * MINUTES_SINCE_RELEASE
