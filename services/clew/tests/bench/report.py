"""Runs benchmarks, and writes the medians of the published ones to docs/reference/performance.json.

The file only has results of one machine, and each part names its commit. Once it has all parts, the figures of the
manual are generated from it. A part only prints its results if it is not published, if it is given options after `--`,
or if the programs are not those of the profile `release`.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from report_pages import RESULTS, ROOT, write_pages

BENCH = Path(__file__).parent

# What the measured programs are built from. A change to anything else leaves the results valid.
SOURCES = ["*.rs", "*.proto", "Cargo.lock", "*Cargo.toml", "services/web/dist", ":!*/tests/*"]

# For programs that pass their environment on to servers, which refuse variables that are not settings.
PLAIN_ENV = ["env", "-u", "CLEW_BINARY", "-u", "CLEW_LOADTEST"]

MINIO = "--minio=.ci/conda minio:minio-server=2025.01"

Figures = dict[str, Any]


@dataclass(frozen=True)
class Benchmark:
    # `--json FILE` is appended.
    command: list[str]
    # One is enough for a benchmark that reports the medians of many queries.
    runs: int = 1
    summarize: Callable[[Figures], Figures] = dict


def summarize_comparison(report: Figures) -> Figures:
    def medians(queries: list[Figures]) -> Figures:
        return median([{name: query[name] for name in ("results", "clickhouse_ms", "clew_ms")} for query in queries])

    kept = {name: report[name] for name in ("clickhouse_version", "spans", "clickhouse_load", "clew_load")}
    return kept | {"queries": {each["class"]: medians(each["queries"]) for each in report["classes"]}}


def script(name: str, *arguments: str) -> list[str]:
    return [sys.executable, str(BENCH / name), *arguments]


def pinned_loadtest(command: str, *arguments: str) -> list[str]:
    programs = Path(os.environ["CLEW_LOADTEST"]).parent
    return [*PLAIN_ENV, str(ROOT / "loadtest/pinned"), str(programs), command, f"--server={os.environ['CLEW_BINARY']}",
            *arguments]


def list_published() -> dict[str, Benchmark]:
    span_cost = script("span_cost.py", "--seconds=240")
    comparison = pinned_loadtest("bench", "--quiet", "--clickhouse", "--repeat=3",
                                 f"--python={os.environ['CLICKHOUSE_PYTHON']}")
    return {
        "one-node": Benchmark(span_cost, runs=3),
        "three-nodes": Benchmark([*span_cost, "--no-shop", "--nodes=3"], runs=3),
        # A merge waits for 24 flushes. At this speed, each grows to twice the limit while it drains.
        "small-flushes": Benchmark([*span_cost, "--no-shop", "--set=ingester.flush.spans_max=40000"], runs=3),
        "small-tenants": Benchmark(script("block_sizes.py")),
        "live": Benchmark([*span_cost, "--no-shop", "--live"]),
        "clickhouse": Benchmark(comparison, summarize=summarize_comparison),
        "shards": Benchmark(script("scale_out.py")),
        "two-hours": Benchmark(script("page_cost.py")),
        "zones": Benchmark(script("zone_cost.py", MINIO)),
        "writes": Benchmark(script("write_cost.py"), runs=3),
    }


def list_unpublished(profile: str) -> dict[str, list[str]]:
    cargo_test = [*PLAIN_ENV, "cargo", "test", "--locked", f"--profile={profile}"]
    drill_size = {"DRILL_SERVICES": "1000", "DRILL_RATE": "2000", "DRILL_BACKFILL_SECONDS": "360"}
    return {
        "reads": script("read_cost.py"),
        "refresh": script("refresh_cost.py"),
        "long-run": script("long_run.py", MINIO),
        "watch": script("watch_cost.py"),
        "alert-rules": script("rule_cost.py"),
        "incident-drill": [
            "env", "THOROUGH=1", *(f"{name}={os.environ.get(name, size)}" for name, size in drill_size.items()),
            sys.executable, "-m", "pytest", "-qs", str(BENCH.parent / "deploy/monitoring/test_incident_drill.py")],
        "incidents": [sys.executable, str(ROOT / "loadtest/diagnose/incidents.py"), "--own-server", "--seeds=10"],
        "overload": pinned_loadtest("overload"),
        "fleet": [*PLAIN_ENV, os.environ["CLEW_LOADTEST"], "fleet", "run", f"--server={os.environ['CLEW_BINARY']}"],
        "weeks": [*cargo_test, "-p", "clew-sim", "--test", "it", "two_weeks", "--", "--ignored", "--nocapture"],
        "false-alarms": [*cargo_test, "-p", "clew-incident", "a_healthy_day", "--", "--ignored", "--nocapture"],
        "pieces": ["cargo", "bench", "--locked", f"--profile={profile}", "--workspace", "--bench=pieces", "--"],
    }


def median(runs: list[Any]) -> Any:
    """Of each number in some results of the same shape, to four digits. Counts stay whole."""
    first = runs[0]
    if isinstance(first, dict):
        return {name: median([run[name] for run in runs]) for name in first}
    if isinstance(first, str):
        return first
    middle = statistics.median(runs)
    return int(middle) if middle == int(middle) else float(f"{middle:.4g}")


def run_benchmark(benchmark: Benchmark) -> Figures:
    runs = []
    for _ in range(benchmark.runs):
        with tempfile.TemporaryDirectory(prefix="clew-report-") as folder:
            path = Path(folder, "figures.json")
            subprocess.run([*benchmark.command, f"--json={path}"], check=True)
            runs.append(benchmark.summarize(json.loads(path.read_text())))
    return {"runs": benchmark.runs, **median(runs)}


def source_commit() -> str:
    def git(*arguments: str) -> str:
        return subprocess.check_output(["git", *arguments, "--", *SOURCES], cwd=ROOT, text=True).strip()

    if changed := git("status", "--porcelain"):
        raise SystemExit(f"the results name a commit, so commit these changes first:\n{changed}")
    return git("log", "-1", "--format=%h", "--abbrev=8")


def describe_machine() -> str:
    """Virtual machines give processors of very different speed one name, so the numbers of the model are added."""
    fields = dict(re.findall(r"^(.+?)[ \t]*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE))
    numbers = [f"{name} {fields[name]}" for name in ("cpu family", "model", "CPU part") if name in fields]
    gibibytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    processor = f"{fields.get('model name', os.uname().machine)} ({', '.join(numbers)})"
    return f"{processor}, {len(os.sched_getaffinity(0))} cores, {gibibytes:.0f} GiB"


def publish(benchmarks: dict[str, Benchmark], asked: list[str]) -> None:
    """Runs the parts that are asked for, or else those that the file lacks for this commit."""
    commit, machine = source_commit(), describe_machine()
    earlier = json.loads(RESULTS.read_text()) if RESULTS.exists() else {}
    parts = earlier["parts"] if earlier.get("machine") == machine else {}
    for name in asked or [name for name in benchmarks if parts.get(name, {}).get("commit") != commit]:
        print(f"\npart {name}", flush=True)
        parts[name] = {"commit": commit} | run_benchmark(benchmarks[name])
        RESULTS.write_text(json.dumps({"machine": machine, "parts": dict(sorted(parts.items()))}, indent=1) + "\n")
    if missing := [name for name in benchmarks if name not in parts]:
        print(f"The manual is unchanged, because these parts are missing: {' '.join(missing)}")
    else:
        write_pages()
        print(f"{RESULTS.relative_to(ROOT)} has all parts, and the manual has its figures.")


def main() -> None:
    profile, published = os.environ["BENCH_PROFILE"], list_published()
    commands = {name: benchmark.command for name, benchmark in published.items()} | list_unpublished(profile)
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"of {', '.join(commands)}; by default those that the file lacks")
    words = [*sys.argv[1:], "--"]
    separator = words.index("--")
    asked, options = parser.parse_args(words[:separator]).parts, words[separator + 1:-1]
    if unknown := set(asked) - set(commands):
        parser.error(f"there is no part {min(unknown)}; use {', '.join(commands)}")
    is_as_published = profile == "release" and not options
    if not asked and not is_as_published:
        parser.error("the manual has the figures of the profile release, without options. For others, name the parts")
    recorded = [name for name in asked if is_as_published and name in published]
    if recorded or not asked:
        publish(published, recorded)
    for name in asked:
        if name not in recorded:
            print(f"\npart {name}", flush=True)
            if code := subprocess.run([*commands[name], *options], check=False).returncode:
                raise SystemExit(code)


if __name__ == "__main__":
    main()
