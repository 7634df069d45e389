"""A real Prometheus that receives remote writes."""

import urllib.parse

from harness import free_ports, http
from prometheus_server import start_prometheus, wait_ready

# A minute is sent half a minute after its end, and an outage lasts longer than one.
PATIENCE = 300


class Receiver:
    """A Prometheus that takes remote write."""

    def __init__(self, folder):
        self.folder = folder
        (self.port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self.process = None

    def start(self):
        self.process = start_prometheus(self.folder, self.port, "--web.enable-remote-write-receiver",
                                        "--enable-feature=exemplar-storage")
        wait_ready(self.url)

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
