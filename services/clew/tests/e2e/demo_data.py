"""The data of `make demo`."""

import pathlib
import subprocess
import sys

from cluster import when_complete
from harness import Clew

SCRIPT = pathlib.Path(__file__).parents[4] / "loadtest" / "diagnose" / "demo.py"


def load_demo(server: Clew) -> None:
    otlp_url = server.otlp_http.removesuffix("/v1/traces")
    subprocess.run([sys.executable, str(SCRIPT), "--http", otlp_url], check=True, stdout=subprocess.DEVNULL)
    # A query waits only seconds for acknowledged spans to be indexed.
    when_complete(lambda: server.trace_spans("ff" * 16))
