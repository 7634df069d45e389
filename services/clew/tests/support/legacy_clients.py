"""A virtual environment for the Python clients of Jaeger and Zipkin, whose dependencies conflict with ours."""

import pathlib
import subprocess

import npm

HERE = pathlib.Path(__file__).resolve().parent
VENV = npm.CACHE.parent / "venv-legacy"


def find_python() -> pathlib.Path:
    """The interpreter of that environment, which is created on first use."""
    with npm.alone_in(VENV.parent):
        subprocess.run([HERE.parents[3] / ".ci/python", VENV, HERE / "requirements-legacy.txt"], check=True)
    return VENV / "bin/python"
