"""A process with the settings of a preset stays within the memory formula, and so within the preset's limit."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from page_visits import send_hours, wait_for_sums
from preset_memory import ROLES, load, memory_bound, memory_limit

QUERIES = {
    "/api/service-health": {},
    "/api/service-graph": {},
    "/api/errors": {},
    "/api/diagnose": {},
    "/api/search": {"q": "{ status = error }", "limit": 1_000},
    "/api/metrics/query_range": {"q": "{} | quantile_over_time(duration, .99) by (resource.service.name)"},
}


@pytest.mark.long
@pytest.mark.xdist_group("load")
@pytest.mark.parametrize("preset", ["small", "medium", "large"])
def test_ingest_merges_and_queries_together_stay_within_the_formula(clew, preset):
    values = load(preset)
    single = values["single"]
    # The process does not see the limit, so its caches may be larger than in a pod, but not its memory for queries.
    server = clew(f"metastore.shards={values['shards']}", f"ingester.head_bytes_max={single['headBytes']}",
                  f"querier.cache_bytes={single['cacheBytes']}", f"read_memory_max={memory_limit(single) // 4}",
                  *(f"compactor.{name}={value}" for name, value in single["compaction"].items()), "compactor.fan_in=2")
    is_done, answered = threading.Event(), set()

    def refresh(path):
        while not is_done.wait(20):
            if server.get(path, since="2h", **QUERIES[path]).status == 200:
                answered.add(path)

    with ThreadPoolExecutor(len(QUERIES)) as pool:
        viewers = [pool.submit(refresh, path) for path in QUERIES]
        try:
            send_hours(server, 1, 300)
            wait_for_sums(server, 900)
        finally:
            is_done.set()
    for viewer in viewers:
        viewer.result()
    assert answered == set(QUERIES)
    assert server.peak_bytes() <= memory_bound(single, ROLES) <= memory_limit(single)
