"""A bucket that is down leaves Clew useful. One that denies access keeps a starting node unready."""

import contextlib
import shutil
import threading
import time
from typing import Any

import pytest

from checkpoints import SETTINGS, flush_and_sum
from cluster import wait_until, when_complete
from faulty_store import OVER_QUOTA, FaultyStore
from harness import Clew, Start, http, run_checked, run_clew
from ledger import Ledger, request, span
from slo_counts import BY_ATTRIBUTE, define, send
from slos import slos
from stores import s3_settings

NO_KEY = b"<Error><Code>KMS.NotFoundException</Code><Message>Invalid keyId</Message></Error>"
SHORT_GRACE = ("compactor.grace=7s", "querier.query_timeout=3s", "querier.view_age_max=3s")
NO_CHECKSUM = (b"<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP header is required "
               b"for Put Object requests with Object Lock parameters</Message></Error>")


def start(clew: Start, proxy: FaultyStore, *settings: str, **options: Any) -> Clew:
    server = clew(*s3_settings(proxy.port, f"/{time.time_ns()}"), *settings, **options)
    server.errors_expected = True
    return server


@pytest.mark.parametrize("fault", ["503", "hangs"])
def test_recent_sums_are_complete_while_the_bucket_is_down(clew: Start, proxy: FaultyStore, fault: str) -> None:
    server = start(clew, proxy, *SETTINGS)
    ledger, now, is_back = Ledger(server), int(time.time()), threading.Event()
    ids = ledger.random.randbytes
    assert ledger.send(request([span(ids(16), ids(8), start=(now - 1_800) * 10**9)]))
    flush_and_sum(server)
    assert "warning" not in server.get("/api/incidents").json()
    proxy.throttles = lambda _: fault == "503" or not is_back.wait(120)
    try:
        assert ledger.send(request([span(ids(16), ids(8), start=(now - 60) * 10**9, status=2) for _ in range(7)]))
        recent = {"start": now - 120, "end": now}
        for path in ("/api/service-graph", "/api/service-health", "/api/errors"):
            response = server.get(path, **recent)
            assert response.status == 200 and "status" not in response.json(), response
        assert [group["count"] for group in response.json()["groups"]] == [7]
        rate = server.get("/prometheus/api/v1/query", query="sum(rate(traces_spanmetrics_calls_total[2m]))")
        assert rate.status == 200 and rate.json()["data"]["result"], rate
        assert "bucket does not respond" in server.get("/api/incidents").json()["warning"]
    finally:
        proxy.throttles = lambda _: False
        is_back.set()
    wait_until(lambda: len(server.get("/api/search", q="{}").json().get("traces", [])) == 8, "the bucket is back")


@pytest.mark.parametrize("fault", ["503", "hangs"])
def test_shares_behind_a_tail_sampler_are_right_or_marked_while_the_bucket_is_down(
        clew: Start, proxy: FaultyStore, fault: str) -> None:
    server = start(clew, proxy, *SETTINGS)
    ledger, now, is_back = Ledger(server), int(time.time()), threading.Event()
    ids = ledger.random.randbytes
    assert ledger.send(request([span(ids(16), ids(8), start=(now - 1_800) * 10**9)]))
    flush_and_sum(server)
    proxy.throttles = lambda _: fault == "503" or not is_back.wait(120)
    try:
        # Of 3,000 requests, 30 fail. The sampler keeps those, and an eighth of the others.
        sent = [span(ids(16), ids(8), start=(now - 90) * 10**9 + number * 10**7, status=2 * (number % 100 == 0))
                for number in range(3_000)]
        assert ledger.send(request([each for each in sent if each.status.code == 2 or each.trace_id[9] >= 224]))
        health = server.get("/api/service-health", start=now - 120, end=now).json()
        [service] = health["services"]
        assert health.get("status") == "PARTIAL" or service["requests"] == pytest.approx(3_000, rel=0.15), health
    finally:
        proxy.throttles = lambda _: False
        is_back.set()


@pytest.mark.long
def test_an_slo_alert_goes_out_while_the_bucket_hangs(clew: Start, proxy: FaultyStore) -> None:
    with contextlib.closing(FaultyStore(0)) as alertmanager:
        posts, is_back = list[str](), threading.Event()
        alertmanager.denies = lambda sent: posts.append(sent.path) or True
        server = start(clew, proxy, *SETTINGS, f"querier.slo.alertmanagers=[http://127.0.0.1:{alertmanager.port}]")
        ledger = Ledger(server)
        define(server, "rollups")
        define(server, "spans", filter=BY_ATTRIBUTE)
        for minutes_ago in (40, 20, 1):
            send(ledger, 100, minutes_ago=minutes_ago)
        flush_and_sum(server)
        assert posts == []
        proxy.throttles = lambda _: not is_back.wait(300)
        try:
            send(ledger, 100, minutes_ago=1, status=2)
            wait_until(lambda: posts, "an alert", timeout=180)
            assert {name: slo["page"] for name, slo in slos(server).items()} == {"rollups": True, "spans": True}
        finally:
            is_back.set()


@pytest.mark.parametrize("fault", ["secret", "put", "kms"])
def test_a_denial_keeps_a_node_unready_until_it_ends(clew: Start, proxy: FaultyStore, fault: str) -> None:
    server = start(clew, proxy)
    server.stop()
    proxy.denies = lambda sent: fault == "secret" or fault == "put" and sent.command == "PUT"
    proxy.rejects = lambda sent: NO_KEY if fault == "kms" and sent.command == "PUT" else None
    checks, denies = list[str](), proxy.denies
    proxy.denies = lambda sent: checks.append(sent.command) or denies(sent)
    server.start(wait=False)
    # Checks are at least 200 ms apart, and a bucket that is down gets five seconds.
    wait_until(lambda: checks.count("GET" if fault == "secret" else "PUT") > 32, "more checks than for an outage")
    code = "KMS.NotFoundException" if fault == "kms" else "AccessDenied"
    ready = http("GET", f"{server.url}/ready")
    assert ready.status == 503 and code in ready.text and "127.0.0.1" not in ready.text, ready
    assert code in run_clew("health", "--url", server.url).stderr
    proxy.denies, proxy.rejects = lambda _: False, lambda _: None
    server.wait_ready()


def test_a_bucket_that_is_down_does_not_keep_a_node_unready(clew: Start, proxy: FaultyStore) -> None:
    server = start(clew, proxy)
    server.stop()
    proxy.throttles = lambda _: True
    server.start()
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())


def test_object_lock_gets_checksums_and_loopback_gets_no_proxy(clew: Start, proxy: FaultyStore) -> None:
    checksum = "x-amz-checksum-sha256"
    proxy.rejects = lambda sent: NO_CHECKSUM if sent.command == "PUT" and checksum not in sent.headers else None
    with contextlib.closing(FaultyStore(0)) as http_proxy:
        proxied = []
        http_proxy.denies = lambda sent: proxied.append(sent.path) or True
        env = {name: f"http://127.0.0.1:{http_proxy.port}" for name in ("HTTP_PROXY", "http_proxy", "ALL_PROXY")}
        env |= {"NO_PROXY": "", "no_proxy": ""}
        server = start(clew, proxy, env=env)
        ledger = Ledger(server)
        assert ledger.send(ledger.batch())
        server.flush()
        ledger.verify()
        for command in (["health"], ["search", "{}"]):
            run_checked(*command, "--url", server.url, env=env)
        assert proxied == []
        run_clew("search", "{}", "--url", "http://clew.invalid", env=env)
        assert proxied and all(path.startswith("http://clew.invalid/") for path in proxied)


def test_a_full_bucket_is_reported_and_can_be_freed(clew: Start, proxy: FaultyStore) -> None:
    server = start(clew, proxy, "compactor.poll_interval=200ms", *SHORT_GRACE)
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    server.flush()
    proxy.rejects = lambda sent: OVER_QUOTA if sent.command == "PUT" else None
    server.stop()
    server.start()
    ledger.connect()
    ledger.verify()
    assert "the bucket is full" in server.get("/status/health").text
    run_checked("tenant", "set", "single-tenant", "--retention-bytes", "1", "--addr", server.rpc_addr)
    wait_until(lambda: "deleted replaced and expired objects" in server.log_text(), "retention makes room")
    proxy.rejects = lambda _: None
    wait_until(lambda: "Clew is healthy" in server.get("/status/health").text, "the bucket has room")


def test_a_node_without_a_volume_goes_on_from_the_bucket(clew: Start, proxy: FaultyStore) -> None:
    server = start(clew, proxy, "ingester.flush.age_max=1h")
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    assert server.stop() == 0 and "all spans are in the bucket" in server.log_text()
    shutil.rmtree(server.data)
    server.start(wait=False)
    for command in (["catalog", "restore"], ["cluster", "recover", "0"], ["catalog", "resume"]):
        wait_until(lambda words=command: run_clew(*words, "--addr", server.rpc_addr).returncode == 0, str(command))
    server.wait_ready()
    ledger.connect()
    when_complete(ledger.verify)
