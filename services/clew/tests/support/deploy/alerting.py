"""Fixtures: a real Alertmanager, and the pager behind it."""

import http.server
import json
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster import wait_until
from harness import clean_env, free_ports
from harness import http as call

ALERTMANAGER = shutil.which("alertmanager") or shutil.which("prometheus-alertmanager")
CONFIG = """
route: {{receiver: pager, group_by: [alertname, slo, severity], group_wait: 0s, group_interval: 1s}}
receivers: [{{name: pager, webhook_configs: [{{url: "http://127.0.0.1:{port}/"}}]}}]
"""


@pytest.fixture
def pager() -> Iterator[tuple[list[dict], int]]:
    """What Alertmanager sends to people: the alerts of each message, and the port that takes them."""
    alerts = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            alerts.extend(json.loads(body)["alerts"])
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield alerts, server.server_port
    server.shutdown()


@pytest.fixture
def alertmanager(pager: tuple[list[dict], int], tmp_path: Path) -> Iterator[str]:
    if ALERTMANAGER is None:
        pytest.skip("Alertmanager is not installed (Debian: apt-get install prometheus-alertmanager)")
    config = tmp_path / "alertmanager.yaml"
    config.write_text(CONFIG.format(port=pager[1]))
    (port,) = free_ports(1)
    with open(tmp_path / "log", "ab") as log:
        process = subprocess.Popen(
            [ALERTMANAGER, f"--config.file={config}", f"--storage.path={tmp_path}/data", "--cluster.listen-address=",
             f"--web.listen-address=127.0.0.1:{port}"], stdout=log, stderr=log, env=clean_env(),
            # The copy that .ci/prometheus makes looks for its templates from there.
            cwd=os.path.dirname(ALERTMANAGER))
    url = f"http://127.0.0.1:{port}"
    try:
        wait_until(lambda: call("GET", f"{url}/-/ready").status == 200, "Alertmanager")
        yield url
    finally:
        process.kill()
        process.wait(30)
