"""Compares the CPU time of evaluating alert rules with that of ingest (docs/guides/alerts.md).

After a backfilled baseline, production traffic arrives in real time. The sender is paused around each evaluation. One
that overlaps a flush is left out. The first query of a head also counts its settled traces in place of the next flush,
so that counts as ingest. Whatever else the server does beyond idling counts for the rules.
Incident detection is off, and would otherwise warm the caches.
"""

import argparse
import contextlib
import os
import signal
import statistics
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

from cluster import wait_until
from deploy.proxy import Proxy
from harness import Clew, Json, clean_env
from json_requests import send
from span_cost import is_idle
from watch_cost import INGEST_PHASES, SHARE_MAX, SPANS, cpu_seconds

EVALUATIONS = "clew_querier_alert_rule_evaluations_total"
FAILED_EVALUATIONS = EVALUATIONS + '{result="failed"}'
# Rules are due 20 seconds after the end of a minute, and the notifier looks for them every ten.
PAUSE_SECOND, DUE_SECOND = 16, 19.5
POLL_SECONDS = 0.25
UPLOAD_SECONDS = INGEST_PHASES + '{phase="upload"}'
# How long the server is watched after a round. If it uses more cores than this, it is not idle.
REST_SECONDS, IDLE_CORES_MAX = 8, 0.1

# Each `SERVICE` becomes the condition for one service. Few series pass the thresholds, as on an ordinary day.
ROLLUP_QUERIES = [
    "{ SERVICE && status = error } | count_over_time() > 500",
    "({ SERVICE && status = error } | rate()) / ({ SERVICE } | rate()) > 0.2",
    "{ SERVICE && kind = server } | quantile_over_time(duration, .99) by (name) > 30s",
    "{ SERVICE && kind = server } | rate() > 1000",
]
SPAN_QUERIES = [
    "{ SERVICE && span.http.response.status_code = 503 } | count_over_time() > 200",
    '{ SERVICE && span.app.tier = "business" && span.app.retries > 2 } | count_over_time() > 200',
    "{ SERVICE && span.db.system != nil && duration > 1s } | count_over_time() by (span.db.operation) > 200",
]
WINDOWS = ["5m", "10m", "5m", "15m", "5m"]


class Sample(NamedTuple):
    time: float
    evaluations: float
    # Without the phases of ingest.
    cpu_seconds: float


def busiest_services(server: Clew) -> list[str]:
    query = "{ } | count_over_time() by (resource.service.name) | topk(100)"
    found = server.get_json("/api/metrics/query", q=query, since="5m")["series"]
    return [series["labels"][0]["value"]["stringValue"] for series in sorted(found, key=lambda of: -of["value"])]


def make_rules(queries: list[str], count: int, services: list[str]) -> list[Json]:
    conditions = [f'resource.service.name = "{name}"' for name in services]
    return [{"query": queries[number % len(queries)].replace("SERVICE", conditions[number // 2 % len(conditions)]),
             "window": WINDOWS[number % len(WINDOWS)], "for": "2m" if number % 3 else "0m"} for number in range(count)]


def uses_rollups(server: Clew, query: str) -> bool:
    """Whether the planner chooses them for whole minutes, as a rule has."""
    end = int(time.time()) // 60 * 60
    answer = server.get("/api/metrics/query", q=query, start=end - 900, end=end, explain="true")
    return "count in rollups" in answer.text


def measure_evaluation(server: Clew, sender: subprocess.Popen[bytes], rules: int) -> float | None:
    """The CPU seconds of the next round, unless a flush has run meanwhile."""
    def sample() -> Sample:
        return Sample(time.monotonic(), server.metric(EVALUATIONS), cpu_seconds(server) - server.metric(INGEST_PHASES))

    def poll(is_done: Callable[[Sample], bool]) -> Sample:
        while not is_done(last := sample()):
            assert last.time < first.time + 55, "the rules are not evaluated within a minute"
            time.sleep(POLL_SECONDS)
        return last

    time.sleep((PAUSE_SECOND - time.time()) % 60)
    sender.send_signal(signal.SIGSTOP)
    time.sleep(DUE_SECOND - PAUSE_SECOND)
    uploaded, first = server.metric(UPLOAD_SECONDS), sample()
    evaluated = poll(lambda now: now.evaluations >= first.evaluations + rules)
    rested = poll(lambda now: now.time >= evaluated.time + REST_SECONDS)
    has_flushed = server.metric(UPLOAD_SECONDS) > uploaded
    sender.send_signal(signal.SIGCONT)
    # The start of a round does not show, so the wait for it is measured too. An idle server has a cost of its own.
    idle_cores = (rested.cpu_seconds - evaluated.cpu_seconds) / (rested.time - evaluated.time)
    cost = evaluated.cpu_seconds - first.cpu_seconds - idle_cores * (evaluated.time - first.time)
    return None if has_flushed or idle_cores > IDLE_CORES_MAX else cost


def measure(server: Clew, compactor: Clew, sender: subprocess.Popen[bytes], base: int,
            options: argparse.Namespace) -> float:
    """Returns the share of the rules in a typical minute."""
    wait_until(lambda: server.metric(SPANS) > 0.95 * options.rate * (time.time() - 10 - base), "the backfill", 1_800)
    services = busiest_services(server)
    of_rollups = make_rules(ROLLUP_QUERIES, options.rules - options.span_rules, services)
    for number, rule in enumerate(of_rollups + make_rules(SPAN_QUERIES, options.span_rules, services)):
        answer = send(server, "PUT", f"/api/alert-rules/rule-{number}", rule)
        assert answer.status == 200, answer
    # The first evaluation has cold caches, and looks back for `for`.
    server.get_json("/api/alert-rules")
    # The indexes and sums of the backfill would make ingest look more expensive than it is.
    measure_evaluation(server, sender, options.rules)
    wait_until(lambda: is_idle([compactor]) and not server.metric("clew_querier_unsummed_blocks"), "the backlog", 600)

    spans, before, costs = server.metric(SPANS), cpu_seconds(server) + cpu_seconds(compactor), []
    failed = server.metric(FAILED_EVALUATIONS)
    for _ in range(options.minutes):
        if (cost := measure_evaluation(server, sender, options.rules)) is not None:
            costs.append(cost)
            print(f"{cost:5.2f} CPU-s, {1_000 * cost / options.rules:.1f} ms a rule", flush=True)
    assert costs, "every round has overlapped a flush: raise --minutes"
    used = cpu_seconds(server) + cpu_seconds(compactor) - before - statistics.mean(costs) * options.minutes
    ingest = used / (server.metric(SPANS) - spans) * 60 * options.rate

    states = [rule["state"] for rule in server.get_json("/api/alert-rules")["rules"]]
    share = statistics.median(costs) / ingest
    print(f"ingest: {ingest:.1f} CPU-s a minute. {len(of_rollups)} rules for rollups and {options.span_rules} for "
          f"spans, of which {states.count('firing')} fire: {share:.1%}")
    assert server.metric(FAILED_EVALUATIONS) == failed, "some evaluations have failed"
    for rule in of_rollups[:len(ROLLUP_QUERIES)]:
        assert uses_rollups(server, rule["query"]), f"spans are read for {rule['query']}"
    return share


def start_sender(server: Clew, base: int, options: argparse.Namespace) -> subprocess.Popen[bytes]:
    # It must outlast a slow backfill, and is killed at the end.
    return subprocess.Popen([
        os.environ["CLEW_LOADTEST"], "run", "--profile=production", "--reads=0", "--quiet", "--timeout=2m",
        "--in-flight=32", f"--services={options.services}", f"--rate={options.rate}", f"--base={base}",
        f"--duration={options.baseline + 2 * options.minutes + 40}m",
        f"--otlp-url=http://{server.otlp_grpc}", f"--query-url={server.url}"], env=clean_env())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=int, default=5_000, help="spans per second")
    parser.add_argument("--services", type=int, default=1_000)
    parser.add_argument("--rules", type=int, default=200)
    parser.add_argument("--span-rules", type=int, default=50, help="how many of them rollups cannot answer")
    parser.add_argument("--baseline", type=int, default=15, help="minutes of traffic before the measurement")
    parser.add_argument("--minutes", type=int, default=8, help="minutes to measure")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        # Without a receiver, rules are only evaluated on request.
        receiver = stack.enter_context(Proxy("", [(200, {}, b"")] * 10_000))
        server = stack.enter_context(contextlib.closing(Clew(
            ["querier.incidents.enabled=false", f"querier.incidents.webhook_url={receiver.url}"],
            roles=("distributor", "ingester", "metastore", "querier")))).start()
        compactor = stack.enter_context(contextlib.closing(Clew(
            [f"bucket.url={server.data}/bucket", f'metastore.members=["{server.rpc_addr}"]'],
            roles=("compactor",)))).start()
        base = int(time.time()) - 60 * options.baseline
        sender = stack.enter_context(start_sender(server, base, options))
        stack.callback(sender.kill)
        share = measure(server, compactor, sender, base, options)
    if share > SHARE_MAX:
        raise SystemExit(f"the rules take more than {SHARE_MAX:.0%}")


if __name__ == "__main__":
    main()
