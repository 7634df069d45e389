"""As much of a client of the Kubernetes API as the controllers of the test cluster need."""

import json
import threading
import urllib.request
from collections.abc import Callable
from http.client import HTTPResponse
from typing import Any

from kube import Manifest
from kube.control_plane import ControlPlane


class ApiClient:
    def __init__(self, plane: ControlPlane) -> None:
        self._plane = plane

    def get(self, path: str) -> Any:
        with self._open(path) as response:
            return json.load(response)

    def create(self, path: str, manifest: Manifest) -> None:
        self._open(path, json.dumps(manifest).encode()).close()

    def watch(self, path: str, on_change: Callable[[list[Manifest]], None]) -> None:
        """Calls `on_change` with all objects of a collection whenever one changes, from a thread of its own."""
        threading.Thread(target=self._watch, args=(path, on_change), name=path, daemon=True).start()

    def _watch(self, path: str, on_change: Callable[[list[Manifest]], None]) -> None:
        # The server ends every watch after a while.
        while True:
            listed = self.get(path)
            objects = {each["metadata"]["uid"]: each for each in listed["items"]}
            on_change(list(objects.values()))
            with self._open(f"{path}?watch=1&resourceVersion={listed['metadata']['resourceVersion']}") as events:
                for event in map(json.loads, events):
                    if event["type"] == "ERROR":
                        break
                    uid = event["object"]["metadata"]["uid"]
                    objects[uid] = event["object"]
                    if event["type"] == "DELETED":
                        del objects[uid]
                    on_change(list(objects.values()))

    def _open(self, path: str, body: bytes | None = None) -> HTTPResponse:
        request = urllib.request.Request(self._plane.url + path, body, {"Content-Type": "application/json"})
        response: HTTPResponse = urllib.request.urlopen(request, context=self._plane.tls)
        return response
