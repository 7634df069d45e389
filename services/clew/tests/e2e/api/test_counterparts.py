"""What Grafana, its MCP server and scripts with long queries need from the API."""

import time
from urllib.parse import urlencode

import grpc
import pytest

import streaming
from grafana import GRAFANA, TRACE, send_trace
from harness import http
from ledger import Ledger, request, span

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


@pytest.fixture(scope="module")
def filled(clew_of_module):
    server = clew_of_module()
    send_trace(server)
    return server


def test_the_probe_of_grafanas_mcp_server_succeeds(filled):
    assert http("DELETE", f"{filled.url}/api/mcp").status == 200


def test_a_data_source_without_its_tenant_fails_the_test(clew):
    server = clew("multitenancy_enabled=true")
    url = f"{server.url}/api/echo"
    for headers in (GRAFANA, {"User-Agent": "Go-http-client/1.1"}, {"X-Clew-Fields": "tempo"}):
        assert http("GET", url, headers=headers).status == 401, headers
        assert http("GET", url, headers=headers | {"X-Scope-OrgID": "shop"}).status == 200, headers
    assert http("GET", url, headers={"User-Agent": "kube-probe/1.34"}).status == 200


@pytest.mark.parametrize(("operator", "condition"), [("||", ".whole = {}"), ("&&", ".whole <= {}")])
def test_a_long_chain_of_spansets_is_evaluated(filled, operator, condition):
    def found(values):
        query = f" {operator} ".join(f"{{ {condition.format(value)} }}" for value in values)
        return [trace["traceID"].zfill(32) for trace in filled.search(query).get("traces", [])]

    assert found(range(400, 0, -1)) == [TRACE.hex()]
    assert found([*range(2, 200), 0, *range(200, 400)]) == []


def test_a_query_that_is_too_long_for_a_url_is_sent_as_a_form(filled):
    ids = [f"{number:032x}" for number in range(1, 2_000)] + [TRACE.hex()]
    query = "{ " + " || ".join(f'trace:id = "{each}"' for each in ids) + " }"
    assert 90_000 < len(query) < 128 * 1024
    answer = http("POST", f"{filled.url}/api/search", urlencode({"q": query, "limit": 5}).encode(), FORM)
    assert [trace["traceID"].zfill(32) for trace in answer.json()["traces"]] == [TRACE.hex()], answer
    counting = urlencode({"q": f"{query} | count_over_time()", "since": "1h"}).encode()
    answer = http("POST", f"{filled.url}/api/metrics/query", counting, FORM)
    assert answer.status == 200 and answer.json()["series"][0]["value"] == 2, answer


def test_a_url_that_is_too_long_says_what_to_do(filled):
    answer = filled.get("/api/search", q="x" * 70_000)
    assert answer.status in (414, 431) and "POST" in answer.text, answer


def test_an_instant_stream_that_grafana_cannot_take_says_what_to_do(clew):
    server, now = clew(), time.time_ns()
    ledger = Ledger(server)
    for batch in range(8):
        numbers = range(batch * 1_000 + 1, batch * 1_000 + 1_001)
        spans = [span(at.to_bytes(16), b"\1" * 8, start=now - 60 * 10**9, label=f"{at:0600}") for at in numbers]
        assert ledger.send(request(spans))
    client = streaming.Client(f"{server.host}:{server.http_port}")
    with pytest.raises(grpc.RpcError, match=r"8000 series take .* turn off the streaming"):
        client("MetricsQueryInstant", query="{} | count_over_time() by (span.label)", start=now - 900 * 10**9, end=now)
