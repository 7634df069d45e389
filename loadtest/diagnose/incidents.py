#!/usr/bin/env python3
"""Sends simulated incidents of a web shop to Clew, each to a tenant of its own, and scores the diagnoses.

    incidents.py --own-server                      starts the program in CLEW_BINARY, and tries every incident
    incidents.py pool rollout --seeds 5            uses a running server with `multitenancy_enabled`
    incidents.py --own-server --keep DIRECTORY     sends only what DIRECTORY does not have yet

Each incident has an hour of history that ends now. Clew is asked with no parameter but the tenant, then as of a minute
earlier, and as of a minute later with no further spans. Incidents that were sent before are asked with `end`.

    right    the expected kind, service and attributes, and no other culprit
    few      not found, but fewer than ten requests are affected
    MISS     not found, or not completely
    WRONG    a service is accused that has no part in the incident

The exit code is 1 if there is a MISS or a WRONG.
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import dataclasses
import json
import random
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import otlp
from scenarios import SCENARIOS, ExpectedCause, Scenario
from simulation import MINUTE, Simulation
from topology import SHOP_SERVICES, build_other_systems, build_shop

Json = dict[str, Any]

MIN_AFFECTED = 10
# When Clew is asked, in seconds from the end of the spans.
OFFSETS = {"now": 0, "earlier": -60, "later": 60}
PASSING = ("right", "few")


@dataclasses.dataclass(frozen=True)
class Case:
    """One incident, `minutes` after its onset, in a shop with `rate` requests a minute."""

    scenario: str
    seed: int
    rate: float
    minutes: float
    services: int = SHOP_SERVICES
    other_rate: float = 6

    @property
    def tenant(self) -> str:
        return f"{self.scenario}-s{self.seed}-r{self.rate:g}-m{self.minutes:g}-n{self.services}"


@dataclasses.dataclass
class SentCase:
    """`end` is in Unix seconds. `affected` counts requests for each of `OFFSETS` and each expected cause."""

    end: int
    spans: int
    affected: dict[str, list[int]]


def send_case(case: Case, otlp_url: str, end: int) -> SentCase:
    scenario, seed = SCENARIOS[case.scenario], f"{case.scenario}/{case.seed}"
    endpoints = build_shop(case.rate)
    endpoints += build_other_systems(case.services - SHOP_SERVICES, case.other_rate, random.Random(seed))
    faults = [dataclasses.replace(fault, onset=end * 1000 - case.minutes * MINUTE) for fault in scenario.faults]
    simulation = Simulation(endpoints, faults, seed, end * 1000 - 60 * MINUTE, end * 1000)
    spans = otlp.send(otlp_url, case.tenant, simulation.generate())
    affected = {
        when: [simulation.count_affected(cause.effect, (end + offset) * 1000) for cause in scenario.expected]
        for when, offset in OFFSETS.items()
    }
    return SentCase(end, spans, affected)


def diagnose(query_url: str, tenant: str, end: int | None) -> Json:
    url = f"{query_url}/api/diagnose" + (f"?end={end}" if end else "")
    with urllib.request.urlopen(urllib.request.Request(url, headers=otlp.tenant_header(tenant)), timeout=300) as reply:
        diagnosis: Json = json.load(reply)
    return diagnosis


def find_gaps(expected: ExpectedCause, cause: Json) -> list[str]:
    """What a cause that names the right service lacks."""
    gaps = [] if cause["kind"] in expected.kinds else [f"kind {'|'.join(expected.kinds)}"]
    for path, value in expected.fields.items():
        found: Any = cause
        for key in path.split("."):
            found = (found or {}).get(key)
        if value not in str(found):
            gaps.append(f"{path}={value}")
    only = {(each["attribute"].partition(".")[2], str(each["value"]).lower()) for each in cause.get("only") or []}
    alternatives = [{(key, str(value).lower()) for key, value in each.items()} for each in expected.only]
    if alternatives and not any(each <= only for each in alternatives):
        gaps.append(" and ".join(f"{key}={value}" for key, value in expected.only[0].items()))
    return gaps


def judge(scenario: Scenario, affected: list[int], diagnosis: Json) -> tuple[str, str]:
    """The outcome, and the reason if it is not right."""
    causes = diagnosis["causes"]
    culprits = {service for expected in scenario.expected for service in expected.services}
    for cause in causes:
        if cause["service"] not in culprits and cause["service"] not in scenario.involved:
            return "WRONG", f"accuses {cause['service']} ({cause['kind']})"
    outcome = "right", ""
    for expected, count in zip(scenario.expected, affected, strict=True):
        candidates = [find_gaps(expected, cause) for cause in causes if cause["service"] in expected.services]
        gaps = min(candidates, key=len, default=[expected.services[0]])
        if not gaps and causes[0]["service"] not in culprits:
            gaps = [f"{expected.services[0]} in first place"]
        if gaps and count >= MIN_AFFECTED:
            return "MISS", "lacks " + ", ".join(gaps)
        if gaps:
            outcome = "few", ""
    return outcome


@contextlib.contextmanager
def run_server(directory: Path) -> Iterator[tuple[str, str]]:
    """Yields the URLs for OTLP and for queries."""
    sys.path.append(str(Path(__file__).parents[2] / "services/clew/tests/support"))
    from harness import Clew  # type: ignore[import-not-found]

    with contextlib.closing(Clew(["multitenancy_enabled=true", "querier.leader_wait=25s"])) as server:
        (directory / "data").mkdir(exist_ok=True)
        server.data.symlink_to(directory.resolve() / "data")
        server.start().wait_formed()
        yield server.otlp_http.removesuffix("/v1/traces"), server.url
        server.stop()


def list_cases(options: argparse.Namespace) -> Iterator[Case]:
    for seed in range(options.seed, options.seed + options.seeds):
        for name in options.incidents or SCENARIOS:
            rng = random.Random(f"{name}/{seed}")
            rate, minutes = rng.randint(30, 90), max(rng.choice([2, 3, 5, 8, 12, 20]), SCENARIOS[name].min_minutes)
            yield Case(name, seed, options.rate or rate, options.minutes or minutes, options.services,
                       options.other_rate)


def score(options: argparse.Namespace, otlp_url: str, query_url: str, directory: Path) -> bool:
    """Prints a line for each case, and returns whether all passed."""
    totals: dict[str, collections.Counter[str]] = {when: collections.Counter() for when in OFFSETS}
    print(f"{'tenant':42} affected     ms  {'  '.join(f'{when:7}' for when in OFFSETS)}  verdict")
    for case in list_cases(options):
        record = directory / f"{case.tenant}.json"
        if is_old := record.exists():
            sent = SentCase(**json.loads(record.read_text()))
        else:
            sent = send_case(case, otlp_url, int(time.time()))
            record.write_text(json.dumps(dataclasses.asdict(sent)))
        started = time.monotonic()
        diagnoses = {"now": diagnose(query_url, case.tenant, sent.end if is_old else None)}
        elapsed = time.monotonic() - started
        diagnoses |= {when: diagnose(query_url, case.tenant, sent.end + by) for when, by in OFFSETS.items() if by}
        results = {when: judge(SCENARIOS[case.scenario], sent.affected[when], diagnoses[when]) for when in OFFSETS}
        outcomes = "  ".join(f"{outcome:7}" for outcome, _ in results.values())
        affected = min(sent.affected["now"], default=0)
        print(f"{case.tenant:42} {affected:8} {elapsed * 1000:6.0f}  {outcomes}  {diagnoses['now']['verdict']}")
        reported = set()
        for when, (outcome, reason) in results.items():
            totals[when][outcome] += 1
            if reason and reason not in reported:
                reported.add(reason)
                causes = ", ".join(f"{cause['kind']} {cause['service']}" for cause in diagnoses[when]["causes"])
                print(f"    {when} (end={sent.end + OFFSETS[when]}): {reason}; causes: {causes or 'none'}")
        if options.json:
            print(json.dumps(diagnoses["now"], indent=1))
        sys.stdout.flush()
    for when, counts in totals.items():
        print(f"{when}: " + ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common()))
    return all(outcome in PASSING for counts in totals.values() for outcome in counts)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("incidents", nargs="*", help=f"by default, all: {', '.join(SCENARIOS)}")
    parser.add_argument("--own-server", action="store_true", help="start the program in CLEW_BINARY, on free ports")
    parser.add_argument("--otlp", default="http://127.0.0.1:4318", help="OTLP over HTTP of a running server")
    parser.add_argument("--query", default="http://127.0.0.1:3200", help="the API of a running server")
    parser.add_argument("--keep", type=Path, metavar="DIRECTORY", help="keep what was sent, and the server's data")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="how many seeds to try")
    parser.add_argument("--rate", type=float, help="requests a minute; by default 30 to 90, depending on the seed")
    parser.add_argument("--minutes", type=float, help="since the onset; by default 2 to 20, depending on the seed")
    parser.add_argument("--services", type=int, default=SHOP_SERVICES, help="add other systems up to this number")
    parser.add_argument("--other-rate", type=float, default=Case.other_rate, help="requests a minute of each of those")
    parser.add_argument("--json", action="store_true", help="also print each diagnosis")
    options = parser.parse_args()
    if unknown := [name for name in options.incidents if name not in SCENARIOS]:
        parser.error(f"unknown incident {unknown[0]}; there are {', '.join(SCENARIOS)}")
    for name in ("seeds", "rate", "minutes", "services", "other_rate"):
        if (value := getattr(options, name)) is not None and not value > 0:
            parser.error(f"--{name.replace('_', '-')} must be positive")
    return options


def main() -> int:
    options = parse_options()
    with contextlib.ExitStack() as stack:
        directory = options.keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="clew-incidents-")))
        directory.mkdir(parents=True, exist_ok=True)
        urls = options.otlp, options.query
        if options.own_server:
            urls = stack.enter_context(run_server(directory))
        try:
            return 0 if score(options, urls[0], urls[1], directory) else 1
        except urllib.error.HTTPError as error:
            sys.exit(f"{error.url}: {error.code} {error.read().decode(errors='replace')}")
        except urllib.error.URLError as error:
            sys.exit(f"cannot reach the server: {error.reason}")


if __name__ == "__main__":
    sys.exit(main())
