"""Sends requests to a service, and reads its SLOs."""

from ledger import CLIENT, SERVER, request, span

OK, ERROR = 0, 2


def requests(ledger, count, service="shop", **of_each):
    """So many requests, each a trace of its own, with a call that does not count."""
    spans = []
    for _ in range(count):
        trace, server = ledger.random.randbytes(16), ledger.random.randbytes(8)
        spans.append(span(trace, server, name="GET /", kind=SERVER, **of_each))
        spans.append(span(trace, ledger.random.randbytes(8), server, name="call", kind=CLIENT, status=ERROR))
    assert ledger.send(request(spans, service=service))


def slos(server, **headers):
    return {slo["name"]: slo for slo in server.get_json("/api/slos", headers=headers)["slos"]}


def stored_records(server):
    return server.metric('clew_querier_slo_records_total{result="stored"}')
