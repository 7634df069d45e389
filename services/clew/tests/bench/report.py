"""Runs the published benchmarks, and writes their medians to docs/reference/performance.json.

The file only ever has the results of one commit on one machine. Once it has all parts, the figures of the manual are
generated from it.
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


def list_benchmarks() -> dict[str, Benchmark]:
    server, loadtest = os.environ["CLEW_BINARY"], os.environ["CLEW_LOADTEST"]

    def script(name: str, *arguments: str) -> list[str]:
        return [sys.executable, str(BENCH / name), *arguments]

    span_cost = script("span_cost.py", "--seconds=240")
    # These two pass their environment on to the servers, which refuse variables that are not settings.
    plain = ["env", "-u", "CLEW_BINARY", "-u", "CLEW_LOADTEST"]
    comparison = [*plain, str(ROOT / "loadtest/pinned"), str(Path(loadtest).parent), "bench", f"--server={server}",
                  "--quiet", "--clickhouse", "--repeat=3", f"--python={os.environ['CLICKHOUSE_PYTHON']}"]
    return {
        "one-node": Benchmark(span_cost, runs=3),
        "three-nodes": Benchmark([*span_cost, "--no-shop", "--nodes=3"], runs=3),
        "small-flushes": Benchmark([*span_cost, "--no-shop", "--set=ingester.flush.bytes_max=80MiB"], runs=3),
        "small-tenants": Benchmark(script("block_sizes.py")),
        "live": Benchmark([*span_cost, "--no-shop", "--live"]),
        "clickhouse": Benchmark(comparison, summarize=summarize_comparison),
        "shards": Benchmark([*plain, sys.executable, str(ROOT / "loadtest/scale_out.py"), server, loadtest]),
        "two-hours": Benchmark(script("page_cost.py")),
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
    model = re.search(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    gibibytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    processor = model[1] if model else os.uname().machine
    return f"{processor}, {len(os.sched_getaffinity(0))} cores, {gibibytes:.0f} GiB"


def main() -> None:
    benchmarks = list_benchmarks()
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"of {', '.join(benchmarks)}; by default those that the file lacks")
    asked = parser.parse_args().parts
    if unknown := set(asked) - set(benchmarks):
        parser.error(f"there is no part {min(unknown)}")
    origin = {"commit": source_commit(), "machine": describe_machine()}
    earlier = json.loads(RESULTS.read_text()) if RESULTS.exists() else {}
    parts = earlier["parts"] if origin.items() <= earlier.items() else {}
    for name in asked or [name for name in benchmarks if name not in parts]:
        print(f"\npart {name}", flush=True)
        parts[name] = run_benchmark(benchmarks[name])
        RESULTS.write_text(json.dumps(origin | {"parts": dict(sorted(parts.items()))}, indent=1) + "\n")
    if missing := [name for name in benchmarks if name not in parts]:
        print(f"The manual is unchanged, because these parts are missing: {' '.join(missing)}")
    else:
        write_pages()
        print(f"{RESULTS.relative_to(ROOT)} has all parts, and the manual has its figures.")


if __name__ == "__main__":
    main()
