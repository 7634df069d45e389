"""Targets and scripts of the build do no harm, and skip nothing silently in CI."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from chart import ROOT

# Keeps a nested pytest from loading plugins and compiling its modules again.
PYTEST_ENV = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPYCACHEPREFIX": sys.pycache_prefix or ""}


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


def make(*arguments, cwd=ROOT):
    env = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "TEST_REPORT", "THOROUGH")}
    return subprocess.run(["make", "--no-print-directory", *arguments], cwd=cwd, env=env, capture_output=True,
                          text=True)


@pytest.mark.parametrize("arguments", [[], ["--rate", "5"]])
def test_the_demo_is_never_told_of_a_running_server(tmp_path, arguments):
    """This program succeeds at everything, as `clew health` does beside a running server."""
    clew = touch(tmp_path / "clew", f'#!/bin/sh\necho "$@" >>{tmp_path}/calls\n')
    clew.chmod(0o755)
    done = make("demo", "--assume-old=build", f"CLEW={clew}", f"ARGS={' '.join(arguments)}")
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "calls").read_text().split() == ["demo", *arguments]


def test_every_file_of_tests_is_in_one_part_of_the_long_tests():
    parts = make("list-long-parts").stdout.split()
    listed = make("--eval", "show: ; @echo " + " ".join(f"$(LONG_{part})" for part in parts), "show").stdout.split()
    files = [path for suite in ("e2e", "deploy") for path in (ROOT / "services/clew/tests" / suite).rglob("test_*.py")]
    assert sorted(ROOT / name for name in listed) == sorted(files)


def test_nothing_imports_the_module_of_a_test():
    files = list((ROOT / "services/clew/tests").rglob("*.py"))
    assert files and not [path for path in files if re.search(r"(?m)^\s*(from|import) \S*\btest_", path.read_text())]


def test_the_scripts_of_targets_find_their_modules():
    """CI runs none of these targets."""
    makefiles = (ROOT / "Makefile").read_text() + (ROOT / "loadtest/bench.mk").read_text()
    scripts = set(re.findall(r"services/clew/tests/support/\w+\.py", makefiles))
    assert len(scripts) >= 3
    for script in map(ROOT.joinpath, scripts):
        done = subprocess.run([sys.executable, "-c", f"import {script.stem}"], cwd=script.parent, capture_output=True)
        assert done.returncode == 0, done.stderr


def test_the_long_tests_go_on_after_a_failure_and_report_each_part(tmp_path):
    (tmp_path / ".ci").symlink_to(ROOT / ".ci")
    touch(tmp_path / "Makefile", f"include {ROOT}/Makefile {ROOT}/services/clew/tests/long.mk\n"
                                 "long-bad: ; false\nlong-good: ; test $(THOROUGH) = 1\n")
    done = make("test-long", "LONG_PARTS=bad good", "--assume-old=test-system", cwd=tmp_path)
    assert done.returncode != 0 and " s  part bad (failed)\n" in done.stdout and " s  part good\n" in done.stdout, done


@pytest.mark.parametrize("ci, code", [("", 0), ("true", 1)])
def test_a_missing_tool_fails_only_in_ci(tmp_path, ci, code):
    env = {"CI": ci, "CACHE": str(tmp_path), "PATH": str(tmp_path), **PYTEST_ENV}
    for program in ["bash", "dirname"]:
        (tmp_path / program).symlink_to(shutil.which(program))
    done = subprocess.run([ROOT / ".ci" / "conda", "actionlint=1"], env=env, capture_output=True, text=True)
    assert (done.returncode, "neither actionlint nor micromamba" in done.stderr) == (code, True)

    shutil.copy(ROOT / "services" / "clew" / "tests" / "conftest.py", tmp_path)
    touch(tmp_path / "test_tool.py", "import pytest\ndef test_it():\n    pytest.skip('tool is not installed')\n")
    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, env=env, capture_output=True, text=True)
    assert done.returncode == code, done.stdout


def test_a_run_ends_with_its_steps_and_what_it_skipped(tmp_path):
    shutil.copy(ROOT / "services" / "clew" / "tests" / "conftest.py", tmp_path)
    touch(tmp_path / "test_tool.py", "import pytest\ndef test_it():\n    pytest.skip('install the tool')\n"
                                     "@pytest.mark.long\ndef test_matrix():\n    assert False\n")
    script = '"$0/skip" linter "install it" && "$0/report.py" step suite "$1" -m pytest -q && exit 7'
    done = subprocess.run([ROOT / ".ci" / "report.py", "run", "sh", "-c", script, ROOT / ".ci", sys.executable],
                          cwd=tmp_path, env={"PATH": os.environ["PATH"], **PYTEST_ENV}, capture_output=True, text=True)
    steps, _, skipped = done.stdout.partition("\nSkipped:\n")
    assert done.returncode == 7 and " s  suite\n" in steps and steps.endswith(" s  total (failed)\n"), done
    assert [line.strip() for line in skipped.splitlines()] == [
        "linter", "install it",
        "test_tool.py::test_it", "install the tool",
        "test_tool.py::test_matrix", "takes long: run make test-long",
    ]


def check_system(directory, stubs, no_apt="", needs=("build", "python", "curl")):
    """Runs .ci/system on a machine that has Rust, Python and these programs."""
    (directory / "bash").symlink_to(shutil.which("bash"))
    toolchains = {"cargo": "echo cargo 1.100.0", "rustc": "echo rustc 1.100.0", "python3": "echo Python 3.15.0"}
    for program, body in (toolchains | stubs).items():
        touch(directory / program, f"#!/bin/sh\n{body}\n").chmod(0o755)
    return subprocess.run([ROOT / ".ci" / "system", *needs], env={"PATH": str(directory), "NO_APT": no_apt},
                          capture_output=True, text=True)


def test_a_build_needs_neither_python_nor_curl(tmp_path):
    done = check_system(tmp_path, dict.fromkeys(["cc", "c++", "make"], "") | {"python3": "exit 127"}, needs=["build"])
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("no_apt", ["", "1"])
def test_system_packages_are_announced_and_can_be_declined(tmp_path, no_apt):
    stubs = {"apt-get": "exit 1", "id": "echo 1000", "sudo": 'echo "called: sudo $*" >&2'}
    done = check_system(tmp_path, stubs, no_apt)
    announcement, call, _ = done.stderr.partition("called: sudo apt-get")
    assert "g++: compiles RocksDB" in announcement and "NO_APT" in announcement
    assert done.returncode == 0 and bool(call) != bool(no_apt)


@pytest.mark.parametrize("stubs, complaint", [
    ({}, ""),
    ({"rustc": "echo rustc 1.99.0"}, "or later, but found rustc 1.99.0"),
    ({"cargo": "exit 127"}, "install Rust"),
    ({"python3": "echo Python 3.14.8"}, "python3 3.15 or later, but found Python 3.14.8"),
    ({"python3": 'case $* in *venv*) exit 1 ;; esac'}, "set NO_APT=1 to go on"),
])
def test_a_machine_without_apt_is_judged_by_what_it_can_do(tmp_path, stubs, complaint):
    done = check_system(tmp_path, dict.fromkeys(["cc", "c++", "make", "curl"], "") | stubs)
    assert done.returncode == bool(complaint) and complaint in done.stderr, done
