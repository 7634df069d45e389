"""Runs a real OpenTelemetry Collector on loopback."""

import contextlib
import copy
import json
import os
import pathlib
import subprocess
import time
from typing import Any, Self

from harness import clean_env, free_ports, http

Config = dict[str, Any]

CACHE = pathlib.Path(os.environ.get("CACHE") or pathlib.Path.home() / ".cache" / "clew")
# `make collector` builds the default.
OTELCOL = pathlib.Path(os.environ.get("OTELCOL") or CACHE / "collector" / "otelcol")

# Without it, the sampler does not record how many traces each kept one stands for.
TAIL_SAMPLING_FLAG = "--feature-gates=processor.tailsamplingprocessor.usetracestate"


class Collector:
    """One process, restartable on the same queue. It merges `overlays` into `config` itself."""

    def __init__(self, directory: pathlib.Path, config: Config, *overlays: Config, **env: str) -> None:
        self.otlp_grpc, self.http_addr, self.health_addr, self.metrics_addr = (
            f"127.0.0.1:{port}" for port in free_ports(4))
        self.log = directory / "log"
        self.env = clean_env({"QUEUE_DIRECTORY": str(directory), **env})
        self.command = [str(OTELCOL), *([TAIL_SAMPLING_FLAG] if "tail_sampling" in config["processors"] else [])]
        for number, part in enumerate([self._on_loopback(config), *overlays]):
            path = directory / f"config-{number}.json"
            path.write_text(json.dumps(part))
            self.command.append(f"--config={path}")

    def _on_loopback(self, config: Config) -> Config:
        config = copy.deepcopy(config)
        for name, protocol in config["receivers"]["otlp"]["protocols"].items():
            protocol["endpoint"] = {"grpc": self.otlp_grpc, "http": self.http_addr}[name]
        config["extensions"]["health_check"]["endpoint"] = self.health_addr
        if "prometheus" in config["exporters"]:
            config["exporters"]["prometheus"]["endpoint"] = self.metrics_addr
        # Its own metrics have a fixed port.
        config["service"]["telemetry"] = {"metrics": {"level": "none"}}
        return config

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, env=self.env)
        deadline = time.monotonic() + 60
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                if http("GET", f"http://{self.health_addr}/").status == 200:
                    return
            time.sleep(0.05)
        self.kill9()
        raise AssertionError(f"the collector did not start\n{self.log.read_text()}")

    def kill9(self) -> None:
        self.process.kill()
        self.process.wait(30)

    def losses(self) -> list[str]:
        """The lines of its log about dropped data."""
        return [line for line in self.log.read_text().splitlines() if "dropping" in line.lower()]

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill9()
