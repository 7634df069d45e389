"""Starts a real Prometheus."""

import contextlib
import shutil
import subprocess

from cluster import wait_until
from harness import clean_env, free_ports, http

PROMETHEUS, PROMTOOL = shutil.which("prometheus"), shutil.which("promtool")


def start_prometheus(folder, port, *flags):
    (folder / "config.yaml").write_text("{}")
    with open(folder / "log", "ab") as log:
        return subprocess.Popen(
            [PROMETHEUS, f"--config.file={folder}/config.yaml", f"--storage.tsdb.path={folder}/data",
             f"--web.listen-address=127.0.0.1:{port}", *flags], stdout=log, stderr=log, env=clean_env())


def wait_ready(url):
    wait_until(lambda: http("GET", f"{url}/-/ready").status == 200, "Prometheus")


@contextlib.contextmanager
def backfilled_prometheus(folder, *flags):
    """The address of a Prometheus with the samples in the folder's OpenMetrics file, `metrics`."""
    done = subprocess.run([PROMTOOL, "tsdb", "create-blocks-from", "openmetrics", folder / "metrics", folder / "data"],
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    (port,) = free_ports(1)
    process, url = start_prometheus(folder, port, *flags), f"http://127.0.0.1:{port}"
    try:
        wait_ready(url)
        yield url
    finally:
        process.kill()
        process.wait(30)
