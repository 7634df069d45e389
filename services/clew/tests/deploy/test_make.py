"""Targets and scripts of the build do no harm, and skip nothing silently in CI."""

import os
import shutil
import subprocess
import sys

import pytest

from chart import ROOT


def touch(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


@pytest.mark.parametrize("made_by_cargo", [True, False])
def test_clean_removes_only_what_the_checkout_made(tmp_path, made_by_cargo):
    checkout, target = tmp_path / "checkout", tmp_path / "build results"
    own = touch(checkout / ".clew" / "log")
    foreign = [touch(tmp_path / "photos" / "a.jpg"), touch(tmp_path / "build" / "b"), touch(checkout / "data" / "c")]
    built = touch(target / "debug" / "clew")
    if made_by_cargo:
        touch(target / "CACHEDIR.TAG", "# This file is a cache directory tag created by cargo.\n")
    shutil.copy(ROOT / "Makefile", checkout)
    env = {**os.environ, "MAKEFLAGS": "", "DATA_DIR": str(foreign[0].parent), "CARGO_TARGET_DIR": str(target)}
    for arguments in [[], ["DATA_DIR=data"]]:
        subprocess.run(["make", "clean", *arguments], cwd=checkout, env=env, check=True, capture_output=True)
    assert not own.exists() and all(path.exists() for path in foreign)
    assert built.exists() != made_by_cargo


@pytest.mark.parametrize("ci, code", [("", 0), ("true", 1)])
def test_a_missing_tool_fails_only_in_ci(tmp_path, ci, code):
    env = {"CI": ci, "CACHE": str(tmp_path), "PATH": str(tmp_path)}
    for program in ["bash", "dirname"]:
        (tmp_path / program).symlink_to(shutil.which(program))
    done = subprocess.run([ROOT / ".ci" / "conda", "actionlint=1"], env=env, capture_output=True, text=True)
    assert (done.returncode, "neither actionlint nor micromamba" in done.stderr) == (code, True)

    shutil.copy(ROOT / "services" / "clew" / "tests" / "conftest.py", tmp_path)
    touch(tmp_path / "test_tool.py", "import pytest\ndef test_it():\n    pytest.skip('tool is not installed')\n")
    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=env, capture_output=True, text=True)
    assert done.returncode == code, done.stdout


@pytest.mark.parametrize("no_apt", ["", "1"])
def test_system_packages_are_announced_and_can_be_declined(tmp_path, no_apt):
    (tmp_path / "bash").symlink_to(shutil.which("bash"))
    stubs = {"cargo": "", "apt-get": "exit 1", "id": "echo 1000", "sudo": 'echo "called: sudo $*" >&2'}
    for program, body in stubs.items():
        touch(tmp_path / program, f"#!/bin/sh\n{body}\n").chmod(0o755)
    done = subprocess.run([ROOT / ".ci" / "system"], env={"PATH": str(tmp_path), "NO_APT": no_apt},
                          capture_output=True, text=True, check=True)
    announcement, call, _ = done.stderr.partition("called: sudo apt-get")
    assert "g++: compiles RocksDB" in announcement and "NO_APT" in announcement
    assert bool(call) != bool(no_apt)
