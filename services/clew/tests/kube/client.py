"""HTTP requests to the Services of a release."""

import http.client
import json
import re
import subprocess
import threading
from dataclasses import dataclass
from typing import Any, Protocol
from urllib.parse import urlencode

from kube import Manifest
from kube.kubectl import CommandError, Kubectl

# What a request can raise while pods come and go.
CONNECTION_ERRORS = (OSError, http.client.HTTPException, CommandError)


class ServiceResolver(Protocol):
    def resolve(self, service: str, port: int) -> tuple[str, int]: ...

    def forget(self, service: str, port: int) -> None:
        """Called after a connection has failed."""

    def close(self) -> None: ...


class ClusterIpResolver:
    """For callers on the cluster's network. Requests go through kube-proxy, like those of pods."""

    def __init__(self, kubectl: Kubectl) -> None:
        self._kubectl = kubectl
        self._addresses: dict[str, str] = {}

    def resolve(self, service: str, port: int) -> tuple[str, int]:
        if not (address := self._addresses.get(service)):
            address = self._kubectl("get", "service", service, "--output=jsonpath={.spec.clusterIP}", quiet=True)
            self._addresses[service] = address
        return address, port

    def forget(self, service: str, port: int) -> None:
        self._addresses.pop(service, None)

    def close(self) -> None:
        pass


class PortForwardResolver:
    """For callers outside of the cluster. Requests go to one pod of the Service, until that fails."""

    def __init__(self, kubectl: Kubectl) -> None:
        self._kubectl = kubectl
        self._lock = threading.Lock()
        self._forwards: dict[tuple[str, int], tuple[subprocess.Popen[str], int]] = {}

    def resolve(self, service: str, port: int) -> tuple[str, int]:
        with self._lock:
            if (service, port) not in self._forwards:
                self._forwards[service, port] = self._forward(service, port)
            return "127.0.0.1", self._forwards[service, port][1]

    def forget(self, service: str, port: int) -> None:
        with self._lock:
            if forward := self._forwards.pop((service, port), None):
                forward[0].kill()
                forward[0].wait()

    def close(self) -> None:
        for service, port in list(self._forwards):
            self.forget(service, port)

    def _forward(self, service: str, port: int) -> tuple[subprocess.Popen[str], int]:
        options = ["--address=127.0.0.1", "--pod-running-timeout=5s"]
        command = self._kubectl.command("port-forward", *options, f"service/{service}", f":{port}")
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        assert process.stdout, "a pipe was requested"
        if not (listening := re.match(r"Forwarding from 127\.0\.0\.1:(\d+)", process.stdout.readline())):
            process.kill()
            process.wait()
            raise ConnectionError(f"cannot forward a port to {service}")
        # kubectl prints a line for every connection, and would block on a full pipe.
        threading.Thread(target=process.stdout.read, daemon=True).start()
        return process, int(listening[1])


@dataclass(frozen=True)
class Response:
    status: int
    body: bytes

    def json(self) -> Any:
        assert self.status == 200, self
        return json.loads(self.body)


@dataclass
class ClewClient:
    resolver: ServiceResolver
    otlp_service: str = "clew-distributor"
    query_service: str = "clew-querier"
    token: str | None = None

    def export(self, request: Manifest) -> Response:
        return self._request(self.otlp_service, 4318, "POST", "/v1/traces", json.dumps(request))

    def get(self, path: str, **parameters: object) -> Response:
        return self._request(self.query_service, 3200, "GET", f"{path}?{urlencode(parameters)}")

    def flush(self) -> Response:
        return self._request(self.query_service, 3200, "POST", "/flush")

    def _request(self, service: str, port: int, method: str, path: str, body: str | None = None) -> Response:
        """Every request has a connection of its own, so that they reach all pods of the Service."""
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        connection = http.client.HTTPConnection(*self.resolver.resolve(service, port), timeout=30)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return Response(response.status, response.read())
        except CONNECTION_ERRORS:
            self.resolver.forget(service, port)
            raise
        finally:
            connection.close()
