"""A client span has the status error after a 404, but its edge on the map is not failing."""

import time

from harness import Clew
from ledger import CLIENT, ERROR, SERVER, Ledger, request, span


def test_only_occasional_404s_leave_an_edge_healthy(server: Clew) -> None:
    # Of 50 calls: the status, how many have it, and whether the server sends spans.
    peers = {"catalog": (404, 10, True), "broken": (500, 10, True), "strict": (429, 30, True), "vault": (403, 10, True),
             "moved": (404, 50, True), "s3.example": (404, 10, False), "bank.example": (503, 10, False)}
    ledger, start = Ledger(server), time.time_ns() - 120 * 10**9
    for peer, (status, count, is_traced) in peers.items():
        calls, answers = [], []
        for code in [status] * count + [200] * (50 - count):
            trace, root, call, answer = map(ledger.random.randbytes, (16, 8, 8, 8))
            calls += [span(trace, root, start=start),
                      span(trace, call, root, start=start, kind=CLIENT, status=ERROR * (code >= 400),
                           http__response__status_code=code, server__address=peer)]
            answers.append(span(trace, answer, call, start=start, kind=SERVER, status=ERROR * (code >= 500),
                                http__status_code=code))
        assert ledger.send(request(calls, "web", deployment__environment="prod", service__namespace="shop"))
        assert not is_traced or ledger.send(request(answers, peer, deployment__environment="prod"))
    graph = server.get("/api/service-graph").json()
    assert {edge["to"]["name"]: (edge["failures"], edge["health"]) for edge in graph["edges"]} == {
        peer: (count, "healthy" if peer in ("catalog", "vault", "s3.example") else "failing")
        for peer, (_, count, _) in peers.items()}
    assert {node["name"] for node in graph["nodes"] if node["health"] == "failing"} == {"broken", "bank.example"}
