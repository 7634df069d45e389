"""Several clusters that write to one real Prometheus. They run side by side, because each sends once a minute."""

import time
import types

import pytest

from cluster import wait_until
from harness import http
from otlp_json import send_spans
from prometheus_server import PROMETHEUS
from proxy import Proxy
from remote_write import PATIENCE, Receiver

pytestmark = pytest.mark.skipif(
    PROMETHEUS is None, reason="prometheus is not installed (Debian: apt-get install prometheus)")

TOKEN = "canary-token"
RETRY_AFTER = 5
OBSTACLES = [
    (429, {"Retry-After": str(RETRY_AFTER)}, f"too many requests with {TOKEN}".encode()),
    (302, {"Location": "/login?state=1"}, b""),
    (307, {"Location": "/login"}, b""),
    (200, {}, b"<!DOCTYPE html><title>Sign in</title>"),
    (308, {"Location": "/api/v1/write"}, b""),
]


def send(server, names, tenant="single-tenant", seconds=0):
    start = time.time_ns()
    spans = [{"traceId": f"{number:032x}", "spanId": f"{number:016x}", "name": name, "kind": 2,
              "startTimeUnixNano": str(start - seconds * 10**9), "endTimeUnixNano": str(start + 1_000_000)}
             for number, name in enumerate(names, 1)]
    send_spans(server.as_tenant(tenant), spans, resource={"region": "eu"})


@pytest.fixture(scope="module")
def site(start, tmp_path_factory):
    prometheus = Receiver(tmp_path_factory.mktemp("prometheus"))
    prometheus.start()

    def cluster(name, *settings, url=prometheus.url, senders=1):
        server = start(f"querier.remote_write.url={url}/api/v1/write",
                       f"querier.remote_write.external_labels.cluster={name}", *settings)
        wait_until(lambda: server.log_text().count("now sends the tenant's metrics") == senders, "the senders")
        return server

    def values(query, label="cluster"):
        found = prometheus.ask("query", query=query)["result"]
        return {series["metric"].get(label): float(series["value"][1]) for series in found}

    try:
        with Proxy(prometheus.url, OBSTACLES) as proxy:
            guarded = cluster("guarded", f"querier.remote_write.headers=X-Scope-OrgID=ops,X-Api-Key={TOKEN}",
                              url=proxy.url)
            send(guarded, ["GET /"] * 7)
            tenants = cluster("tenants", "multitenancy_enabled=true", "querier.remote_write.tenants=a,b",
                              "querier.remote_write.tenant_label=tenant", senders=2)
            slo = http("PUT", f"{tenants.url}/api/slos/orders", b"{service: shop, target: 99}", {"X-Scope-OrgID": "a"})
            assert slo.status == 200, slo
            send(tenants, ["GET /"] * 3, "a")
            send(tenants, ["GET /"] * 4, "b")
            twins = [cluster("twin"), cluster("twin")]
            for count, twin in enumerate(twins, 1):
                send(twin, ["GET /"] * count)
            crowded = cluster("crowded", "querier.remote_write.memory_max=256KiB")
            send(crowded, ["GET /"] * 5 + [f"GET /user/{number}" for number in range(900)])
            hanging = cluster("hanging", "span_metrics.dimensions=region")
            send(hanging, ["GET /"] * 2, seconds=2 * 3600)
            yield types.SimpleNamespace(
                proxy=proxy, values=values, guarded=guarded, tenants=tenants, twins=twins, crowded=crowded)
    finally:
        prometheus.process.kill()
        prometheus.process.wait(30)


def test_tenants_have_series_of_their_own_and_those_of_a_removed_slo_end(site):
    calls = 'traces_spanmetrics_calls_total{cluster="tenants"}'
    wait_until(lambda: site.values(calls, "tenant") == {"a": 3, "b": 4}, "the calls", PATIENCE)
    assert site.values("slo:objective:ratio", "tenant") == {"a": 0.99}
    assert http("DELETE", f"{site.tenants.url}/api/slos/orders", headers={"X-Scope-OrgID": "a"}).status == 200
    wait_until(lambda: not site.values('count({sloth_slo="orders"})'), "the end of the SLO", PATIENCE)
    # Without a stale marker, a series lasts for five minutes after its last sample.
    assert site.values("count_over_time(slo:objective:ratio[4m])")


def test_a_minute_is_sent_again_until_the_receiver_itself_accepts_it(site):
    calls = 'traces_spanmetrics_calls_total{cluster="guarded"}'
    wait_until(lambda: site.values(calls) == {"guarded": 7}, "the calls", PATIENCE)
    assert site.guarded.metric('clew_querier_remote_write_requests_total{result="failed"}') == 4
    times, headers, bodies = zip(*site.proxy.requests[:len(OBSTACLES) + 1], strict=True)
    assert len(set(bodies)) == 1 and times[1] - times[0] >= RETRY_AFTER
    for each in headers:
        assert (each["X-Scope-OrgID"], each["X-Api-Key"], each["User-Agent"][:5]) == ("ops", TOKEN, "Clew/")
    log, config = site.guarded.log_text(), site.guarded.get("/status/config").text
    assert "too many requests with <secret>" in log and f"a redirect to {site.proxy.url}/login:" in log
    assert "X-Api-Key" in config and TOKEN not in log + config


def test_two_clusters_with_the_same_series_are_told_what_to_set(site):
    wait_until(lambda: any("querier.remote_write.external_labels" in twin.log_text() for twin in site.twins),
               "the warning", PATIENCE)
    assert "rejected samples" not in site.tenants.log_text()


def test_a_request_that_took_hours_is_sent_when_it_ends(site):
    calls = 'traces_spanmetrics_calls_total{cluster="hanging"}'
    wait_until(lambda: site.values(calls, "region") == {"eu": 2}, "the calls", PATIENCE)


def test_series_beyond_the_memory_are_added_up(site):
    calls = 'traces_spanmetrics_calls_total{cluster="crowded"}'
    wait_until(lambda: site.values(f"sum by (cluster) ({calls})") == {"crowded": 905}, "the calls", PATIENCE)
    by_name = site.values(calls, "span_name")
    assert by_name["GET /"] == 5 and 50 < len(by_name) < 500
    assert site.values(f"sum by (metric_overflow) ({calls})", "metric_overflow")["true"] == by_name[None]
    assert 200_000 < site.crowded.metric("clew_querier_remote_write_memory_bytes") < 270_000
    assert site.crowded.metric("clew_querier_remote_write_overflow_total") >= 1
    assert "querier.remote_write.memory_max" in site.crowded.log_text()
