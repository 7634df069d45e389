"""Runs scenarios in a real browser. With CLEW_UI_DEV=1 they use the UI's source, not the binary's copy."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess

import pytest

import npm

WEB = pathlib.Path(__file__).parents[3] / "web"

# In order of preference. The headless shell starts fastest.
BROWSERS = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")

# Every step has its own limit, so this only ends a browser that hangs. Beside the other suites on two cores, a
# scenario can take more than 15 times as long as alone.
SCENARIO_TIMEOUT = 900


@contextlib.contextmanager
def ui_of(server):
    """The address at which the UI of a server is tested."""
    if os.environ.get("CLEW_UI_DEV") != "1":
        yield server.url
        return
    with subprocess.Popen(["node", str(WEB / "dev.mjs"), server.url, "0"], stdout=subprocess.PIPE, text=True) as proxy:
        try:
            yield proxy.stdout.readline().strip().rstrip("/")
        finally:
            proxy.terminate()


def runner(script_name):
    """A function that runs a scenario of a script in js/ and returns its result; skips where there is no browser."""
    binary = next(filter(None, map(shutil.which, BROWSERS)), None)
    if binary is None:
        pytest.skip("no browser is installed (apt-get install chromium-headless-shell)")
    npm.script("browser.mjs")
    script = npm.script(script_name)

    def run(scenario, server, path="", **data):
        with ui_of(server) as address:
            done = subprocess.run(["node", str(script), scenario, address + path, json.dumps(data)],
                                  capture_output=True, text=True, timeout=SCENARIO_TIMEOUT, check=False,
                                  env={**os.environ, "BROWSER_BINARY": binary})
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    return run
