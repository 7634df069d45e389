"""What single tenants have of their own: limits, set while the server runs, and rules for redaction."""

import concurrent.futures
import hmac
import time

import grpc
import pytest

import streaming
from harness import eventually, http, run_clew
from ledger import request, span
from tenant_limits import limit

HASH_KEY = "0123456789abcdef"


@pytest.fixture(scope="module")
def server(clew_of_module):
    return clew_of_module("multitenancy_enabled=true", "querier.concurrent_queries_max=2",
                          "querier.queued_queries_max=1", f"distributor.redaction.hash_key={HASH_KEY}",
                          "distributor.redaction.rules=drop nickname for private,hash user.email for private,"
                          "mask card-numbers for private")


def send(server, tenant, spans=2):
    body = request([span(b"T" * 16, number.to_bytes(8, "big")) for number in range(1, spans + 1)])
    headers = {"Content-Type": "application/x-protobuf", "X-Scope-OrgID": tenant}
    return http("POST", server.otlp_http, body.SerializeToString(), headers)


@pytest.mark.parametrize("options, told, reason", [
    (["--rate-spans", "1", "--burst-spans", "3"], b"limit 1 spans/s, burst 3 spans, request 2 spans",
     "span_rate_limited"),
    (["--rate-bytes", "10", "--burst-bytes", "100"], b"limit 10 bytes/s, burst 100 bytes, request ", "rate_limited"),
])
def test_rates_of_a_tenant(server, options, told, reason):
    tenant = reason
    assert send(server, tenant).status == 200
    limit(server, tenant, *options)

    def refused():
        answer = send(server, tenant)
        return answer if answer.status == 429 else None

    answer = eventually(refused)
    assert told in answer.body, answer
    assert int(answer.headers["Retry-After"]) >= 1
    assert send(server, "another").status == 200
    assert f'reason="{reason}",tenant="{tenant}"' in server.get("/metrics").text
    shown = run_clew("tenant", "show", tenant, "--addr", server.rpc_addr).stdout
    assert f"{options[0][2:]} {options[1]}, {options[2][2:]} {options[3]}" in shown, shown
    limit(server, tenant)
    eventually(lambda: send(server, tenant).status == 200)


def ask(server, path, **parameters):
    return server.get(path, headers={"X-Scope-OrgID": "reader"}, **parameters)


def test_queries_of_a_tenant(server):
    body = request([span(b"R" * 16, bytes([number] * 8), name=f"op-{number}") for number in range(1, 5)])
    headers = {"Content-Type": "application/x-protobuf", "X-Scope-OrgID": "reader"}
    assert http("POST", server.otlp_http, body.SerializeToString(), headers).status == 200
    now = int(time.time())
    search = {"q": "{}", "start": now - 7_200, "end": now + 60}
    by_name = {"q": "{} | rate() by (name)", "start": now - 600, "end": now + 60}
    metrics = "/api/metrics/query_range"
    for path, parameters in [("/api/search", search), (metrics, by_name)]:
        assert ask(server, path, **parameters).status == 200
    limit(server, "reader", "--search-range-max", "1h", "--metrics-range-max", "30m", "--series-max", "3")
    refused = eventually(lambda: (answer := ask(server, "/api/search", **search)).status == 400 and answer)
    assert "exceeds 1h (search_range_max)" in refused.text and "2h1m" in refused.text
    refused = ask(server, "/api/search", q="{}")
    assert refused.status == 400 and "start and end are missing" in refused.text, refused
    refused = ask(server, metrics, **by_name)
    assert refused.status == 400 and "more than 3 series, the limit is 3 (series_max)" in refused.text, refused
    assert ask(server, metrics, **{**by_name, "q": f"{by_name['q']} | topk(2)"}).status == 200
    for q in (f"{by_name['q']} | topk(4)", f"({by_name['q']}) * 2"):
        refused = ask(server, metrics, **{**by_name, "q": q})
        assert refused.status == 400 and "more than 3 series" in refused.text, refused
    assert ask(server, metrics, **{**by_name, "q": "{} | rate() by (kind)"}).status == 200
    refused = ask(server, metrics, **{**by_name, "start": now - 3_600})
    assert refused.status == 400 and "exceeds 30m (metrics_range_max): it is 1h1m" in refused.text, refused
    prometheus = ask(server, "/prometheus/api/v1/query_range", query="traces_spanmetrics_calls_total",
                     start=now - 3_600, end=now, step=60)
    assert prometheus.status == 400 and "metrics_range_max" in prometheus.text, prometheus
    address = f"{server.host}:{server.http_port}"
    with pytest.raises(grpc.RpcError) as error:
        streaming.Client(address, [("x-scope-orgid", "reader")])(
            "Search", Query="{}", start=search["start"], end=search["end"])
    assert "search_range_max" in error.value.details()
    assert server.get("/api/search", headers={"X-Scope-OrgID": "another"}, **search).status == 200
    text = server.get("/metrics").text
    for name, count in [("search_range_max", 2), ("series_max", 1), ("metrics_range_max", 2)]:
        line = f'clew_querier_limited_queries_total{{limit="{name}",tenant="reader"}} '
        found = [each for each in text.splitlines() if each.startswith(line)]
        assert found and int(found[0].split()[-1]) >= count, (name, found)


def test_queries_of_a_busy_tenant_leave_room_for_others(server):
    text = "ab" * 5_000
    body = request([span(bytes([number]) * 16, b"12345678", text=text) for number in range(1, 200)])
    headers = {"Content-Type": "application/x-protobuf", "X-Scope-OrgID": "busy"}
    assert http("POST", server.otlp_http, body.SerializeToString(), headers).status == 200
    limit(server, "busy", "--queries-percent", "50", "--metrics-range-max", "30m")
    eventually(lambda: "queries-percent 50" in run_clew("tenant", "show", "busy", "--addr", server.rpc_addr).stdout)
    # The other limit shows that the querier has heard of both.
    eventually(lambda: server.get("/api/metrics/query_range", headers={"X-Scope-OrgID": "busy"}, q="{} | rate()",
                                  since="1h").status == 400)

    def busy(_):
        return server.get("/api/search", headers={"X-Scope-OrgID": "busy"}, q='{ .text =~ "(a|b|ab)*c" }')

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        answers = [pool.submit(busy, number) for number in range(32)]
        others = [server.get("/api/search", headers={"X-Scope-OrgID": "calm"}, q="{}") for _ in range(10)]
    assert {answer.result().status for answer in answers} == {200, 429}
    assert {answer.status for answer in others} == {200}


def test_secrets_of_a_tenant_are_not_stored(server):
    attributes = {"nickname": "hunter2", "user.email": "alice@example.com", "note": "card 4111 1111 1111 1111"}
    body = request([span(b"S" * 16, b"12345678", **attributes)]).SerializeToString()

    def stored(tenant):
        tenant = {"X-Scope-OrgID": tenant}
        headers = {"Content-Type": "application/x-protobuf", **tenant}
        assert http("POST", server.otlp_http, body, headers).status == 200
        [resource], _ = server.trace(b"S".hex() * 16, tenant)
        [found] = resource.scope_spans[0].spans
        return {pair.key: pair.value.string_value for pair in found.attributes}

    shown = stored("public")
    assert {name: shown.get(name) for name in attributes} == attributes
    email = hmac.digest(HASH_KEY.encode(), b"alice@example.com", "sha256").hex()[:16]
    shown = stored("private")
    assert "nickname" not in shown and shown["user.email"] == email and shown["note"] == "card ***"
    text = server.get("/metrics").text
    for action in ["drop", "hash", "mask"]:
        assert f'clew_distributor_redacted_total{{action="{action}",tenant="private"}} 1' in text
    assert 'clew_distributor_redacted_total{action="drop",tenant="public"}' not in text
    # What takes room is named, as far as it is stored.
    heavy = 'clew_distributor_attribute_bytes_total{{attribute="span.nickname",tenant="{}"}}'
    assert heavy.format("public") + " 21" in text and heavy.format("private") not in text
