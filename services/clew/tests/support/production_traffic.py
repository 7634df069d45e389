"""Sends the load test's profile `production` without its checks, which would count as a cost of the servers."""

import os
import subprocess
import time

from harness import Clew, clean_env


def send_backdated(distributor: Clew, querier: Clew, start: int, seconds: int, rate: int, *options: str) -> None:
    """Returns once all spans are acknowledged."""
    ledger = distributor.dir / "ledger.json"
    ledger.unlink(missing_ok=True)
    command = [os.environ["CLEW_LOADTEST"], "run", "--profile=production", f"--rate={rate}", f"--base={start}",
               f"--spread={seconds}s", "--reads=0", "--settle=1h", "--retry-for=10m", "--quiet", f"--ledger={ledger}",
               f"--otlp-url=http://{distributor.otlp_grpc}", f"--query-url={querier.url}", *options]
    with subprocess.Popen(command, env=clean_env(), stdout=subprocess.DEVNULL) as sender:
        try:
            while not ledger.exists():
                assert sender.poll() is None, "the load test has failed"
                time.sleep(0.2)
        finally:
            sender.kill()
