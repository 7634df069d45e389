"""A real Prometheus that receives remote writes."""

import contextlib
import shutil
import subprocess
import urllib.parse

from cluster import wait_until
from harness import clean_env, free_ports, http

PROMETHEUS = shutil.which("prometheus")
# A minute is sent half a minute after its end, and an outage lasts longer than one.
PATIENCE = 300


class Receiver:
    """A Prometheus that takes remote write."""

    def __init__(self, folder):
        self.folder = folder
        (folder / "config.yaml").write_text("{}")
        (self.port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self.process = None

    def start(self):
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                [PROMETHEUS, f"--config.file={self.folder}/config.yaml", f"--storage.tsdb.path={self.folder}/data",
                 f"--web.listen-address=127.0.0.1:{self.port}", "--web.enable-remote-write-receiver",
                 "--enable-feature=exemplar-storage"], stdout=log, stderr=log, env=clean_env())

        def is_ready():
            with contextlib.suppress(OSError):
                return http("GET", f"{self.url}/-/ready").status == 200
        wait_until(is_ready, "Prometheus")

    def stop(self):
        self.process.terminate()
        self.process.wait(30)

    def ask(self, path, **parameters):
        answer = http("GET", f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}").json()
        assert answer["status"] == "success", answer
        return answer["data"]

    def counted(self):
        """By how much the counters rose in all, as `increase` sees it."""
        total = 0
        for series in self.ask("query", query="traces_spanmetrics_calls_total[1h]")["result"]:
            before = 0
            for _, text in series["values"]:
                value = float(text)
                total += value - before if value >= before else value
                before = value
        return total
