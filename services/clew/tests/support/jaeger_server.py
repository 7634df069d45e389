"""A server with Jaeger's ports."""

from harness import free_ports, http

PORTS = ("grpc", "thrift_http", "query", "thrift_compact", "thrift_binary")
THRIFT = {"Content-Type": "application/x-thrift"}


def start(clew, *settings):
    ports = dict(zip(PORTS, free_ports(len(PORTS)), strict=True))
    addresses = [f"jaeger.{name}_addr=127.0.0.1:{port}" for name, port in ports.items()]
    server = clew("jaeger.enabled=true", "jaeger.udp_enabled=true", *addresses, *settings)
    server.jaeger_ports = ports
    return server


def post(server, body, headers=THRIFT, path="/api/traces"):
    return http("POST", f"http://127.0.0.1:{server.jaeger_ports['thrift_http']}{path}", body, headers)
