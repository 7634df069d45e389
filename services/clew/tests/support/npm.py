"""Packages from npm for tests that need JavaScript, installed once per version of package.json."""

import contextlib
import fcntl
import os
import pathlib
import shutil
import subprocess

import pytest

SOURCE = pathlib.Path(__file__).parent / "js"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "clew" / "js"


@contextlib.contextmanager
def alone_in(folder):
    """Of several test processes, one at a time installs something in a folder."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def script(name):
    """The path of a script of ours with its packages beside it; skips where there is no npm."""
    if shutil.which("node") is None or shutil.which("npm") is None:
        pytest.skip("node or npm is not installed")
    with alone_in(CACHE):
        install()
        # Renamed, because Node may be reading it for another test process.
        shutil.copy(SOURCE / name, CACHE / "partial").replace(CACHE / name)
    return CACHE / name


def install():
    wanted = (SOURCE / "package.json").read_text()
    stamp = CACHE / "installed.json"
    if not stamp.exists() or stamp.read_text() != wanted:
        shutil.copy(SOURCE / "package.json", CACHE / "package.json")
        try:
            done = subprocess.run(["npm", "install", "--no-audit", "--no-fund", "--ignore-scripts"],
                                  cwd=CACHE, capture_output=True, text=True, timeout=180, check=False)
        except subprocess.TimeoutExpired:
            pytest.skip("npm did not finish in time: is there a network?")
        if done.returncode != 0:
            pytest.skip(f"npm cannot install the packages: {done.stderr[-500:]}")
        stamp.write_text(wanted)
