"""From a fault in production traffic to Alertmanager and back, while the node that watches is killed.

It runs in real time, for about a quarter of an hour. `make bench-report PARTS=incident-drill` sets the full size.
"""

import os
import subprocess
import time
from collections.abc import Callable

import pytest

from cluster import Cluster, wait_until
from harness import LOADTEST, Clew, clean_env
from loadtest_command import needs_loadtest

SERVICES = os.environ.get("DRILL_SERVICES", "20")
RATE = os.environ.get("DRILL_RATE", "100")
# The time that the sender gets to catch up with the present.
BACKFILL_SECONDS = int(os.environ.get("DRILL_BACKFILL_SECONDS", "120"))
BASELINE_SECONDS, FAULT_SECONDS = 20 * 60, 6 * 60
PAGE_WITHIN, RESOLUTION_WITHIN = 5 * 60, 10 * 60
CULPRIT = "checkout"


@pytest.mark.long
@needs_loadtest
def test_a_slow_service_is_one_incident_although_its_watcher_is_killed(
    start: Callable[..., Clew], alertmanager: str, pager: tuple[list[dict], int]
) -> None:
    alerts, _ = pager
    cluster = Cluster(start, settings=[f"querier.incidents.alertmanagers={alertmanager}"])
    # The node that receives the spans must not be the one that is killed.
    entry = cluster.nodes[0]
    entry.kill9()
    entry.settings.append("querier.incidents.enabled=false")
    entry.start()
    cluster.wait_healthy()
    onset = int(time.time()) + BACKFILL_SECONDS
    end = onset + FAULT_SECONDS
    load = subprocess.Popen([
        LOADTEST, "run", "--profile=production", f"--services={SERVICES}", f"--rate={RATE}", "--quiet",
        f"--base={onset - BASELINE_SECONDS}", f"--duration={BASELINE_SECONDS + FAULT_SECONDS + RESOLUTION_WITHIN}s",
        f"--fault=slow-service,service={CULPRIT},delay=300ms,from={BASELINE_SECONDS}s,for={FAULT_SECONDS}s",
        f"--otlp-url=http://{entry.otlp_grpc}", f"--query-url={entry.url}", "--in-flight=32"], env=clean_env())
    try:
        wait_until(lambda: entry.found_ids("{}", start=int(time.time()) - 20, end=int(time.time()), limit=1),
                   "the backfill, which needs more DRILL_BACKFILL_SECONDS on this machine", BACKFILL_SECONDS)
        page = wait_until(lambda: alerts, "the page", onset + PAGE_WITHIN - time.time())[0]
        print(f"\npaged {time.time() - onset:.0f} s after the onset: {page['annotations']}")
        assert page["labels"]["service"] == CULPRIT
        [watcher] = wait_until(
            lambda: [node for node in cluster.nodes if node.metric("clew_querier_watch_memory_bytes")], "the watcher")
        watcher.kill9()
        wait_until(lambda: len(alerts) > 1, "the resolution", end + RESOLUTION_WITHIN - time.time())
        print(f"resolved {time.time() - end:.0f} s after the end: {alerts[-1]['annotations']}")
        assert time.time() > end, "resolved while the fault lasts"
        assert [(alert["status"], alert["labels"]) for alert in alerts[1:]] == [("resolved", page["labels"])]
        incidents = entry.get("/api/incidents").json()["incidents"]
        assert [(each["id"], "end" in each) for each in incidents] == [(page["labels"]["incident"], True)]
    except AssertionError:
        print(entry.get("/api/incidents").text[:2_000], entry.get("/api/diagnose", since="15m").text[:2_000], sep="\n")
        for node in cluster.nodes:
            print(node.name, node.log_text()[-2_000:], sep="\n")
        raise
    finally:
        load.kill()
        load.wait()
