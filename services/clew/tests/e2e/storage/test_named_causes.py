"""When the bucket fails or spans are lost, every client learns the cause."""

import json
import shutil
import threading
import time

import grpc
import pytest

import streaming
from cluster import wait_until
from faulty_store import OVER_QUOTA
from grafana import GRAFANA
from harness import free_ports, http, run_clew
from ledger import Ledger, request, span
from stores import s3_settings

DENIED = "403 AccessDenied: the object store denies access"


def start(clew, proxy, *settings):
    server = clew(*s3_settings(proxy.port, f"/{time.time_ns()}"), "ingester.flush.age_max=1h", *settings)
    server.errors_expected = True
    return server


def trace_id(number):
    return number.to_bytes(16)


def flush_blocks(server, proxy, count):
    """One block for each trace, oldest first, and a server that has read none. Returns their paths."""
    paths, now, ledger = [], time.time_ns(), Ledger(server)

    def note(sent):
        if sent.command == "PUT" and "/flush/" in sent.path:
            paths.append(sent.path)

    proxy.denies = note
    for number in range(1, count + 1):
        began = now - (count + 1 - number) * 60 * 10**9
        assert ledger.send(request([span(trace_id(number), b"\1" * 8, start=began)]))
        server.flush()
    assert server.stop() == 0
    server.start()
    return list(dict.fromkeys(paths))


def test_an_error_begins_with_the_answer_of_the_store(clew, proxy):
    server = start(clew, proxy, "querier.cache_bytes=0")
    oldest, _ = flush_blocks(server, proxy, 2)
    proxy.denies = lambda sent: sent.path == oldest
    name, window = oldest.rpartition("/")[2], {"start": int(time.time()) - 900, "end": int(time.time())}

    counting = {"q": "{ duration < 1h } | count_over_time()"}
    for path, parameters in [("/api/search", {"q": "{}"}), ("/api/metrics/query_range", counting)]:
        answer = server.get(path, headers=GRAFANA, **parameters, **window)
        assert answer.status == 503 and answer.text.startswith(DENIED) and answer.text.count(name) == 1, answer
    assert server.get("/api/export", q="{}", **window).text.startswith(DENIED)
    with pytest.raises(grpc.RpcError) as failed:
        streaming.Client(f"{server.host}:{server.http_port}")("Search", Query="{}")
    assert failed.value.details().startswith(DENIED)

    marked = server.search("{}")
    assert marked["status"] == "PARTIAL" and DENIED in marked["message"]
    assert marked["metrics"]["completedJobs"] < marked["metrics"]["totalJobs"]
    promql = server.get("/prometheus/api/v1/query", query="sum(increase(traces_spanmetrics_calls_total[15m]))")
    assert promql.json()["warnings"][0].startswith(DENIED), promql


def test_a_search_that_runs_out_of_time_returns_the_newest_traces_everywhere(clew, proxy):
    names = ("jaeger.grpc_addr", "jaeger.thrift_http_addr", "jaeger.query_addr", "zipkin.addr")
    ports = {name: f"127.0.0.1:{port}" for name, port in zip(names, free_ports(4), strict=True)}
    settings = ["jaeger.enabled=true", "zipkin.enabled=true", *map("=".join, ports.items())]
    server = start(clew, proxy, "querier.query_timeout=5s", "querier.cache_bytes=0", "compactor.settle=1h", *settings)
    slow, released = flush_blocks(server, proxy, 6)[:2], threading.Event()
    proxy.denies = lambda sent: sent.path in slow and not released.wait(120)
    newest = [6, 5, 4, 3]
    try:
        found = server.search("{}", headers=GRAFANA)
        assert [int(trace["traceID"], 16) for trace in found["traces"]] == newest
        assert found["metrics"]["completedJobs"] < found["metrics"]["totalJobs"]
        last = streaming.Client(f"{server.host}:{server.http_port}")("Search", Query="{}")[-1]
        assert [int(trace.traceID, 16) for trace in last.traces] == newest
        assert last.metrics.completedJobs < last.metrics.totalJobs

        jaeger = http("GET", f"http://{ports['jaeger.query_addr']}/api/traces?service=shop")
        assert jaeger.status == 200 and "older traces" in jaeger.json()["errors"][0]["msg"], jaeger
        assert [int(trace["traceID"], 16) for trace in jaeger.json()["data"]] == newest
        zipkin = http("GET", f"http://{ports['zipkin.addr']}/api/v2/traces")
        assert zipkin.status == 200 and "older traces" in zipkin.headers["X-Clew-Partial"], zipkin
        assert [int(spans[0]["traceId"], 16) for spans in zipkin.json()] == newest

        tool = {"name": "search_traces", "arguments": {"query": "{}"}}
        call = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": tool}).encode()
        result = http("POST", f"{server.url}/api/mcp", call, {"Content-Type": "application/json"}).json()["result"]
        assert not result.get("isError") and "older traces" in result["content"][0]["text"], result
    finally:
        released.set()


def test_a_flush_and_a_deletion_say_that_the_bucket_is_full(clew, proxy):
    server = start(clew, proxy)
    assert Ledger(server).send(request([span(trace_id(1), b"\1" * 8)]))
    proxy.rejects = lambda sent: OVER_QUOTA if sent.command == "PUT" else None
    deletion = f"{server.url}/api/deletions?traceID={trace_id(1).hex()}"
    for url in (deletion, f"{server.url}/flush"):
        answer = http("POST", url, b"")
        assert answer.status == 503 and "QuotaExceeded: the bucket is full" in answer.text, answer
    proxy.rejects = lambda _: None
    assert http("POST", deletion, b"").status == 200
    assert server.get(f"/api/traces/{trace_id(1).hex()}").status == 404


@pytest.mark.parametrize("crashes", [True, False], ids=["crash", "stop"])
def test_searches_say_if_spans_were_lost_with_a_log(clew, proxy, crashes):
    server = start(clew, proxy)
    ledger = Ledger(server)

    def run(*words):
        return run_clew(*words, "--addr", server.rpc_addr)

    assert ledger.send(request([span(trace_id(1), b"\1" * 8)]))
    server.flush()
    assert run("catalog", "backup").returncode == 0
    assert ledger.send(request([span(trace_id(2), b"\1" * 8)]))
    if crashes:
        server.kill9()
    else:
        assert server.stop() == 0
    shutil.rmtree(server.data)
    server.start(wait=False)
    wait_until(lambda: run("catalog", "restore").returncode == 0, "a restore")
    wait_until(lambda: "clew cluster recover" in run("cluster", "status").stdout, "a verdict with the cure")
    wait_until(lambda: run("cluster", "recover", "0").returncode == 0, "a new log")
    server.wait_ready()

    found = server.search("{}")
    assert [int(trace["traceID"], 16) for trace in found["traces"]] == ([1] if crashes else [2, 1])
    assert ("spans were lost" in found.get("message", "")) == crashes
    assert server.get("/api/search", headers=GRAFANA, q="{}").status == (422 if crashes else 200)
    if crashes:
        assert run("catalog", "forget").returncode == 0
        assert server.get("/api/search", headers=GRAFANA, q="{}").status == 200
