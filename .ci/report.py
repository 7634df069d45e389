#!/usr/bin/env python3
"""Says at the end of a run where its time went, and what it skipped.

    .ci/report.py run COMMAND...        runs the command, and then prints the report
    .ci/report.py step NAME COMMAND...  runs the command as a step of that report

Steps, .ci/skip and pytest append lines to files in the directory $TEST_REPORT.
"""

import collections
import json
import os
import pathlib
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from xml.etree import ElementTree

TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", "target"))
SLOWEST = 10


def step(name: str, command: list[str]) -> int:
    start = time.monotonic()
    code = subprocess.run(command, close_fds=False, check=False).returncode
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    if report := os.environ.get("TEST_REPORT"):
        outcome = " (failed)" if code else ""
        with open(f"{report}/steps", "a") as steps:
            steps.write(f"{name}{outcome}\t{time.monotonic() - start:.0f}\t{usage.ru_utime + usage.ru_stime:.0f}\n")
    return code


def rows(path: pathlib.Path) -> list[list[str]]:
    return [line.split("\t") for line in path.read_text().splitlines()] if path.exists() else []


def crate_times(since: float) -> Iterator[tuple[float, str]]:
    """From the pages of `cargo --timings`, which has no other stable output."""
    for page in TARGET.glob("cargo-timings/cargo-timing-*.html"):
        if page.stat().st_mtime >= since and (units := re.search(r"(?s)UNIT_DATA = (\[.*?\]);", page.read_text())):
            for unit in json.loads(units[1]):
                yield unit["duration"], unit["name"] + unit["target"]


def test_times(report: pathlib.Path) -> Iterator[tuple[float, str]]:
    for junit in report.glob("*.xml"):
        for case in ElementTree.parse(junit).iter("testcase"):
            yield float(case.get("time", 0)), f"{case.get('classname')} {case.get('name')}"


def print_slowest(what: str, times: Iterable[tuple[float, str]]) -> None:
    if slowest := sorted((each for each in times if each[0] >= 1), reverse=True)[:SLOWEST]:
        print(f"\nSlowest {what}:")
        for seconds, name in slowest:
            print(f"{seconds:6.0f} s  {name[:110]}")


def print_skipped(report: pathlib.Path) -> None:
    by_reason = collections.defaultdict(set)
    for what, reason in rows(report / "skipped"):
        by_reason[reason].add(what)
    print("\nSkipped:" if by_reason else "\nNothing was skipped.")
    for reason, names in sorted(by_reason.items()):
        print(f"  {min(names)}" + (f" and {len(names) - 1} more" if len(names) > 1 else "") + f"\n    {reason}")


def run(command: list[str]) -> int:
    if "TEST_REPORT" in os.environ:
        # An outer run prints the report.
        os.execvp(command[0], command)
    with tempfile.TemporaryDirectory(prefix="clew-report-") as directory:
        os.environ["TEST_REPORT"] = directory
        report, start = pathlib.Path(directory), time.time()
        code = step("total", command)
        print_slowest("crates", crate_times(start))
        print_slowest("tests", test_times(report))
        print("\nSteps, some of which run side by side:\n elapsed      CPU")
        for name, elapsed, cpu in rows(report / "steps"):
            print(f"{elapsed:>6} s {cpu:>6} s  {name}")
        print_skipped(report)
    return code


if __name__ == "__main__":
    try:
        sys.exit(run(sys.argv[2:]) if sys.argv[1] == "run" else step(sys.argv[2], sys.argv[3:]))
    except KeyboardInterrupt:
        sys.exit(130)
