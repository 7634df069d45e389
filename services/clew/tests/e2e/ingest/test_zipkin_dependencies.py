"""The links that Zipkin derives from remote endpoints."""

import json
import time

from harness import http
from zipkin_server import call, start


def span(number, parent, kind, local, remote=None, **more):
    return {"id": f"{number:016x}", "parentId": f"{parent:016x}" if parent else None, "kind": kind, "duration": 5,
            "localEndpoint": {"serviceName": local}, "remoteEndpoint": {"serviceName": remote}, **more}


FAILED = {"error": ""}
TRACES = [
    [span(1, 0, "SERVER", "web", "phone", tags=FAILED), span(2, 1, "CLIENT", "web", "cart"),
     span(2, 1, "SERVER", "cart", "alias", shared=True), span(3, 2, None, "cart", "redis")],
    [span(2, 1, "SERVER", "web", "user")],
    [span(1, 0, None, "web"), span(2, 1, "SERVER", "web", "phone", tags={"peer.service": "tag"})],
    [span(1, 0, "SERVER", "web"), span(2, 1, "CLIENT", "web", "cart")],
    [span(1, 0, None, "cron", "cart"), span(2, 1, "SERVER", "cart")],
    [span(1, 0, "PRODUCER", "cart", "kafka"), span(2, 1, "CONSUMER", "mail", "kafka", tags=FAILED),
     span(3, 1, "CONSUMER", "audit", "kafka"), span(4, 3, "CLIENT", "audit", "mysql")],
    [span(1, 0, "PRODUCER", "cart", "kafka")],
    [span(1, 0, "CONSUMER", "mail", "kafka", tags={"messaging.system": "kafka"})],
]
LINKS = {
    ("phone", "web"): (2, 1), ("user", "web"): (1, 0), ("web", "cart"): (2, 0), ("cart", "redis"): (1, 0),
    ("cron", "cart"): (1, 0), ("cart", "kafka"): (2, 0), ("kafka", "mail"): (2, 1), ("kafka", "audit"): (1, 0),
    ("audit", "mysql"): (1, 0),
}


def test_links_count_once_wherever_the_spans_are(clew):
    server, now = start(clew), int(time.time())

    def send(copy, part):
        spans = [{**each, "traceId": f"{copy:08x}{number:08x}", "timestamp": (now - 600) * 10**6}
                 for number, trace in enumerate(TRACES) for each in trace[part]]
        assert call(server, "spans", json.dumps(spans).encode()).status == 202

    def links(query=""):
        answer = http("GET", f"http://127.0.0.1:{server.zipkin_port}/zipkin/api/v2/dependencies?{query}")
        assert answer.status == 200 and "X-Clew-Partial" not in answer.headers, answer
        return {(it["parent"], it["child"]): (it["callCount"], it.get("errorCount", 0)) for it in answer.json()}

    send(1, slice(None))
    assert links() == LINKS
    send(2, slice(1))
    server.flush()
    send(2, slice(1, None))
    assert links() == {pair: (2 * calls, 2 * errors) for pair, (calls, errors) in LINKS.items()}
    assert links("lookback=60000") == {}
