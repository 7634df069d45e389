"""Grafana's strict decoder reads every route of the Tempo API, and can be told that a search is partial."""

import time

import grpc
import pytest
from google.protobuf import json_format

import streaming
from damage import deleted, two_blocks
from grafana import GRAFANA, TRACE, send_trace
from tempo_schema import decode


def decode_every_route(server, headers):
    """Returns the responses that were marked as partial."""
    now = int(time.time())
    window = {"start": now - 600, "end": now + 600}
    partial = []
    for path, parameters, message, content in [
        (f"/api/traces/{TRACE.hex()}", {}, "TraceV1", "batches"),
        (f"/api/v2/traces/{TRACE.hex()}", {}, "TraceByIDResponse", "trace"),
        (f"/api/v2/traces/{TRACE.hex()}", {"q": "{ status = error }"}, "TraceByIDResponse", "message"),
        ("/api/search", {"q": "{}"}, "SearchResponse", "traces"),
        ("/api/search", {"q": "{} | select(.text, .whole, .ratio, .flag)", "explain": 1}, "SearchResponse", "traces"),
        ("/api/search", {"q": "{} | by(name) | avg(duration) > 0"}, "SearchResponse", "traces"),
        ("/api/search", {"q": "{} | sum(span.gen_ai.usage.input_tokens) > 0"}, "SearchResponse", "metrics"),
        ("/api/search", {"tags": "service.name=shop"}, "SearchResponse", "traces"),
        ("/api/search/tags", {}, "SearchTagsResponse", "tagNames"),
        ("/api/v2/search/tags", {"q": "{} >> {}"}, "SearchTagsV2Response", "scopes"),
        ("/api/search/tag/text/values", {}, "SearchTagValuesResponse", "tagValues"),
        ("/api/v2/search/tag/span.text/values", {"q": "{} >> {}"}, "SearchTagValuesV2Response", "tagValues"),
        ("/api/metrics/query_range", {"q": "{} | rate() by (name)", "explain": 1}, "QueryRangeResponse", "series"),
        ("/api/metrics/query_range", {"q": "{} | compare({ status = error })"}, "QueryRangeResponse", "series"),
        ("/api/metrics/query", {"q": "{} | count_over_time() by (event:name)"}, "QueryInstantResponse", "series"),
    ]:
        answer = server.get(path, headers=headers, **parameters, **window)
        assert answer.status == 200, (path, answer)
        decoded = json_format.MessageToDict(decode(message, answer.text))
        assert decoded.get(content), (path, parameters, answer)
        if "X-Clew-Partial" in answer.headers:
            partial.append(message)
    return partial


@pytest.mark.parametrize("trace_state", ["", "ot=th:c"], ids=["whole", "sampled"])
def test_fresh_and_flushed_data_is_decoded(clew, trace_state):
    # Without a cache, every query reads the bucket and counts that in its metrics.
    server = clew("querier.cache_bytes=0")
    send_trace(server, trace_state)
    assert decode_every_route(server, GRAFANA) == ["TraceByIDResponse"]
    server.flush()
    assert decode_every_route(server, GRAFANA) == ["TraceByIDResponse"]


def test_other_clients_keep_all_fields(clew):
    server = clew("querier.cache_bytes=0")
    send_trace(server, "ot=th:c")
    server.flush()
    go = {"User-Agent": "Go-http-client/1.1"}
    for headers in [{}, go, {**GRAFANA, "X-Clew-Fields": "all"}]:
        answer = server.get("/api/search", headers=headers, q="{ span.text =~ `.*` }")
        assert answer.json()["traces"][0]["weight"] == 4 and "backendReads" in answer.json()["metrics"]
        with pytest.raises(json_format.ParseError, match="weight"):
            decode("SearchResponse", answer.text)
    for headers in [{"X-Clew-Fields": "tempo"}, {"User-Agent": "tempo/13.0.0"}, {**go, "X-Grafana-Org-Id": "1"}]:
        assert decode("SearchResponse", server.get("/api/search", headers=headers, q="{}").text).traces
    assert server.get(f"/api/v2/traces/{TRACE.hex()}", headers=GRAFANA).headers["X-Clew-Weight"] == "4"
    assert server.get("/api/search", headers={"X-Clew-Fields": "some"}).status == 400


def without_a_block(clew, *settings):
    server, _, _, block = two_blocks(clew)
    deleted(block)
    server.settings += settings
    send_trace(server.start())
    return server, block.name


def test_partial_responses_are_decoded(clew):
    server, _ = without_a_block(clew)
    partial = set(decode_every_route(server, {**GRAFANA, "X-Clew-Allow-Partial": "true"}))
    assert partial >= {"SearchResponse", "SearchTagsResponse", "SearchTagValuesV2Response", "QueryInstantResponse"}


@pytest.mark.parametrize("by_setting", [False, True])
def test_a_partial_search_can_fail_with_the_reason(clew, by_setting):
    server, block = without_a_block(clew, f"querier.partial_search_enabled={str(not by_setting).lower()}")
    failing = {} if by_setting else {"x-clew-allow-partial": "false"}
    allowing = {"x-clew-allow-partial": "true"} if by_setting else {}

    answer = server.get("/api/search", headers={**GRAFANA, **failing}, q="{}")
    assert answer.status == 503 and "the search is incomplete" in answer.text and block in answer.text, answer
    assert server.metric("clew_querier_partial_total") > 0
    assert server.search("{}", headers=allowing)["status"] == "PARTIAL"

    address = f"{server.host}:{server.http_port}"
    with pytest.raises(grpc.RpcError, match="the search is incomplete"):
        streaming.Client(address, tuple(failing.items()))("Search", Query="{}")
    # A stream has no mark, so its client has to ask for a partial result.
    assert streaming.Client(address, (("x-clew-allow-partial", "true"),))("Search", Query="{}")[-1].traces
