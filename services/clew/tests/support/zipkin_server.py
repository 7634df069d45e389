"""A server with Zipkin's port."""

import time
import urllib.parse

from harness import free_ports, http

NOW = int(time.time()) * 1_000_000 - 600_000_000


def start(clew, *settings, **options):
    (port,) = free_ports(1)
    server = clew("zipkin.enabled=true", f"zipkin.addr=127.0.0.1:{port}", *settings, **options)
    server.zipkin_port = port
    return server


def call(server, path, body=None, headers=None):
    url = f"http://127.0.0.1:{server.zipkin_port}/api/v2/{urllib.parse.quote(path, safe='/?&=,')}"
    return http("GET" if body is None else "POST", url, body, headers)


def sort_spans(spans):
    return sorted(spans, key=lambda span: span["name"])
