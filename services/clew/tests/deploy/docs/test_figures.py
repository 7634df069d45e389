"""The figures of the manual are those of the result file, and its advice on zones works."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest
import yaml

from chart import BUCKET, ROOT, merged, pod_specs, render
from manual import PAGES, blocks

BENCH = "services/clew/tests/bench"
RESULTS = "docs/reference/performance.json"
PERFORMANCE = "docs/reference/performance.md"
SIZING = "docs/operations/sizing.md"


@pytest.fixture
def checkout(tmp_path):
    for folder in (BENCH, "docs/reference", "docs/operations", "helm/clew/presets"):
        shutil.copytree(ROOT / folder, tmp_path / folder)
    shutil.copy(ROOT / "README.md", tmp_path)
    return tmp_path


def generate(root, *arguments):
    command = [sys.executable, root / BENCH / "report_pages.py", *arguments]
    return subprocess.run(command, capture_output=True, text=True)


def change_results(root, change):
    results = json.loads((root / RESULTS).read_text())
    change(results["parts"])
    (root / RESULTS).write_text(json.dumps(results))


def test_the_figures_are_current():
    done = generate(ROOT, "--check")
    assert done.returncode == 0, done.stderr


def test_a_new_result_reaches_every_page(checkout):
    def change(parts):
        parts["one-node"]["spans per second"] = 987_654
        parts["zones"]["log"]["ingesters: CPU s per million spans"] = 300

    change_results(checkout, change)
    assert "README.md, performance.md, sizing.md" in generate(checkout, "--check").stderr
    assert generate(checkout).returncode == 0
    assert ">990,000<" in (checkout / "README.md").read_text()
    assert "| 990,000 |" in (checkout / PERFORMANCE).read_text()
    assert re.search(r"^\| small \| 20,000 \|[^|]*\| 6 of 1.2 \|", (checkout / SIZING).read_text(), re.MULTILINE)


def test_every_query_that_clew_loses_is_shown(checkout):
    query = {"results": 1_234, "clickhouse_ms": 10, "clew_ms": 25}
    change_results(checkout, lambda parts: parts["clickhouse"]["queries"].update({"a new kind": query}))
    assert generate(checkout).returncode == 0
    assert "| a new kind | 1,234 | 10 | 25 | **2.5** |" in (checkout / PERFORMANCE).read_text()


def test_an_unfinished_report_changes_no_page(checkout):
    change_results(checkout, lambda parts: parts.pop("live"))
    done = generate(checkout)
    assert done.returncode != 0 and "make bench-report" in done.stderr
    assert (checkout / PERFORMANCE).read_text() == (ROOT / PERFORMANCE).read_text()


def run_report(*arguments):
    programs = dict.fromkeys(["CLEW_BINARY", "CLEW_LOADTEST", "CLICKHOUSE_PYTHON"], "unused")
    env = {**os.environ, **programs, "BENCH_PROFILE": "release", "PYTHONPATH": str(ROOT / BENCH / "../support")}
    command = [sys.executable, ROOT / BENCH / "report.py", *arguments]
    return subprocess.run(command, env=env, capture_output=True, text=True)


def test_the_manual_names_every_part_of_the_report_and_no_other():
    parts = set(run_report("unknown").stderr.partition("; use ")[2].strip().split(", "))
    readme = (ROOT / "loadtest/README.md").read_text()
    rows = readme[readme.index("| published part |"):].partition("\n#")[0]
    assert parts == {name for cell in re.findall(r"(?m)^\| (`.*?) \|", rows) for name in re.findall("`(.*?)`", cell)}
    assert {name for page in PAGES for name in re.findall(r"PARTS=([a-z-]+)", page.read_text())} <= parts


def test_a_part_with_options_is_not_published():
    before = (ROOT / RESULTS).read_text()
    done = run_report("small-tenants", "--", "--help")
    assert done.returncode == 0 and "usage: block_sizes.py" in done.stdout, done
    assert (ROOT / RESULTS).read_text() == before


def test_the_values_for_one_zone_keep_every_pod_there():
    (values,) = map(yaml.safe_load, blocks(ROOT / SIZING, "yaml"))
    pods = pod_specs(render(merged(BUCKET, values)))
    zones = [spec["nodeSelector"]["topology.kubernetes.io/zone"] for _, spec in pods]
    assert len(zones) >= 5 and len(set(zones)) == 1
