"""Sends a request with a JSON body."""

import json

from harness import Answer, Clew, http


def send(server: Clew, method: str, path: str, body: object = None) -> Answer:
    headers = {**server.headers, "Content-Type": "application/json"}
    return http(method, server.url + path, json.dumps(body).encode(), headers)
