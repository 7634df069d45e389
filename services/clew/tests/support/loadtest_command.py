"""Runs `clew-loadtest`."""

import json
import subprocess

import pytest

from harness import LOADTEST, clean_env

needs_loadtest = pytest.mark.skipif(not LOADTEST, reason="CLEW_LOADTEST names the load test")


def run_loadtest(tmp_path, *arguments, exit_code=0, timeout=1200):
    """Returns the report."""
    report = tmp_path / "report.json"
    report.unlink(missing_ok=True)
    command = [LOADTEST, *map(str, arguments), "--json", report, "--quiet"]
    done = subprocess.run(command, env=clean_env(), timeout=timeout, capture_output=True, text=True, check=False)
    assert done.returncode == exit_code, done.stdout + done.stderr
    return json.loads(report.read_text())
