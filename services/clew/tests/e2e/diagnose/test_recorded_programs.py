"""Recorded faults of other people's programs, at six seconds of the minute. Each set has its own judge."""

import subprocess
import sys

import pytest

from repository import ROOT

PROGRAMS = ROOT.parent / "shared" / "programs"
# A diagnosis knows nothing of the cost of tokens.
KNOWN_MISSES = ("WRONG llm-tokens:",)

pytestmark = [pytest.mark.long, pytest.mark.skipif(not PROGRAMS.is_dir(), reason=f"there is no {PROGRAMS}")]


@pytest.mark.parametrize("phase", range(0, 60, 10))
@pytest.mark.parametrize("judge", ["run.py", "pretix/run.py", "agent/run.py"])
def test_every_verdict_is_right(clew, judge, phase):
    server = clew("multitenancy_enabled=true")
    command = [sys.executable, PROGRAMS / judge, "--api", server.url, "--otlp", server.otlp_url, "--phase", str(phase)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=1_200, check=False)
    lines = done.stdout.splitlines()
    assert lines and lines[-1].endswith(" right"), done.stdout + done.stderr
    assert not [line for line in lines if line.startswith("WRONG") and not line.startswith(KNOWN_MISSES)], done.stdout
