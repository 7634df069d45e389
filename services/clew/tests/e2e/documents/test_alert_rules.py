"""Alert rules fire for the series of their queries, and receivers hear of it once."""

import itertools
import json

import pytest

from assistant import Assistant
from cluster import Cluster, wait_until
from harness import Clew, Json, Start, run_checked
from json_requests import send
from proxy import Proxy
from service_hour import Hour

FAILURES = '{ resource.service.name = "shop" && status = error } | count_over_time() by (span.region)'
ACCEPT = [(200, {}, b"")] * 100


def send_failures(server: Clew) -> set[str]:
    """Five minutes ago, eight requests have failed in `eu`, and two in `us`. Returns the traces of the former."""
    hour = Hour(server)
    added = [hour.add("shop", minute=55, status=2, region=region, resource=(("deployment.environment.name", "live"),))
             for region in ["eu"] * 8 + ["us"] * 2]
    hour.send()
    return {span.trace_id.hex() for span in added[:8]}


def put(server: Clew, name: str, query: str = f"{FAILURES} > 5", **fields: object) -> None:
    rule = {"query": query, "window": "1h", **{key.rstrip("_"): value for key, value in fields.items()}}
    wait_until(lambda: send(server, "PUT", f"/api/alert-rules/{name}", rule).status < 500, "an answer")
    assert server.get(f"/api/alert-rules/{name}").json()["query"] == query


def events(proxy: Proxy, rule: str) -> list[Json]:
    return [body for body in proxy.bodies() if body.get("rule") == rule and body["labels"]["alertname"] == rule]


def test_each_series_past_the_threshold_is_an_alert_with_example_traces(server: Clew) -> None:
    traces = send_failures(server)
    put(server, "held", for_="2m", severity="page", owner="payments")
    put(server, "young", for_="30m")
    put(server, "calm", f"{FAILURES} > 8", no_data=True)
    put(server, "elsewhere", environment="staging")
    put(server, "silent", environment="staging", no_data=True)
    rules = {rule["name"]: rule for rule in server.get_json("/api/alert-rules")["rules"]}
    assert {name: rule["state"] for name, rule in rules.items()} == {
        "held": "firing", "young": "pending", "calm": "inactive", "elsewhere": "inactive", "silent": "firing"}
    [alert] = rules["held"]["alerts"]
    assert (alert["labels"], alert["value"]) == ({"span.region": "eu"}, 8)
    assert alert["traces"] and set(alert["traces"]) <= traces

    listed = {of["labels"]["alertname"]: of for of in server.get_json("/prometheus/api/v1/alerts")["data"]["alerts"]}
    assert {name: of["state"] for name, of in listed.items()} == {
        "held": "firing", "young": "pending", "silent": "firing"}
    assert listed["held"]["labels"].items() >= {"span_region": "eu", "severity": "page", "owner": "payments"}.items()
    printed = run_checked("alerts", f"--url={server.url}", f"--tenant={server.headers['x-scope-orgid']}").stdout
    assert "span.region=eu: 8 (firing" in printed and "no data" in printed


def test_every_series_has_examples_of_its_own(server: Clew) -> None:
    hour = Hour(server)
    traces = {str(code): hour.add("shop", status=2, code=code).trace_id.hex() for code in range(500, 508)}
    hour.send()
    for name, query in {"count": "{ } | count_over_time() by (span.code) > 0",
                        "slow": "{ } | quantile_over_time(duration, 0.9) by (span.code) > 1ms",
                        "share": "({ status = error } | rate() by (span.code)) / ({ } | rate() by (span.code)) > 0.5"
                        }.items():
        put(server, name, query)
        [rule] = server.get_json("/api/alert-rules", name=name)["rules"]
        assert {of["labels"]["span.code"]: of["traces"] for of in rule["alerts"]} == {
            code: [trace] for code, trace in traces.items()}, name


def test_rules_about_different_services_share_one_read(clew: Start) -> None:
    server = clew("querier.incidents.enabled=false")
    hour, failures = Hour(server), {f"shop-{count}": count for count in range(1, 13)}
    for service, count in failures.items():
        for _ in range(count):
            hour.add(service, minute=55, status=2)
    hour.send()
    server.flush()

    def evaluate(threshold: int) -> dict[str, list[float]]:
        for service in failures:
            put(server, service, f'{{ resource.service.name = "{service}" }} | count_over_time() > {threshold}')
        rules = server.get_json("/api/alert-rules")["rules"]
        return {rule["name"]: [alert["value"] for alert in rule["alerts"]] for rule in rules}

    before = server.metric("clew_querier_blocks_total")
    assert evaluate(100) == {service: [] for service in failures}
    # A second read is needed if the minute changes meanwhile.
    assert 1 <= server.metric("clew_querier_blocks_total") - before <= 2
    assert evaluate(0) == {service: [count] for service, count in failures.items()}


@pytest.mark.parametrize("is_retried", [False, True])
def test_rules_that_share_reads_keep_their_own_windows_and_count_a_span_once(clew: Start, is_retried: bool) -> None:
    server, windows = clew("querier.incidents.enabled=false"), {"6m": 1, "12m": 2, "20m": 3, "1h": 4}
    hour = Hour(server)
    for service in ("shop", "cart"):
        roots = [hour.add(service, minute=minute, ms=100, region="eu") for minute in (57, 51, 44, 20)]
    hour.send()
    server.flush()
    if not is_retried:
        hour.spans.clear()
    # These traces are split now, whether their first spans come again or not.
    for root in roots:
        hour.add("late", root)
    hour.send()
    queries = {
        "counts": ('{{ resource.service.name = "{}" }} | count_over_time() > 0', 1),
        "names": ('{{ resource.service.name = "{}" }} | sum_over_time(duration) by (name) > 0', 0.1),
        "spans": ('{{ resource.service.name = "{}" && span.region = "eu" }} | count_over_time() > 0', 1),
    }
    expected = {}
    for (kind, (query, each)), (window, spans), service in itertools.product(
            queries.items(), windows.items(), ("shop", "cart")):
        put(server, f"{kind}-{window}-{service}", query.format(service), window=window)
        expected[f"{kind}-{window}-{service}"] = [pytest.approx(spans * each)]
    rules = server.get_json("/api/alert-rules")["rules"]
    assert {rule["name"]: [alert["value"] for alert in rule["alerts"]] for rule in rules} == expected


def test_a_rule_has_at_most_100_alerts(server: Clew) -> None:
    hour = Hour(server)
    for region in range(101):
        hour.add("shop", status=2, region=str(region))
    hour.send()
    put(server, "wide", f"{FAILURES} > 0")
    [rule] = server.get_json("/api/alert-rules")["rules"]
    assert len(rule["alerts"]) == 100 and "more than 100 series" in rule["problem"]


def test_the_preview_shows_when_a_rule_would_have_fired(server: Clew) -> None:
    hour = Hour(server)
    for minute in [10, 11, 12, 30]:
        hour.add("shop", minute=minute, status=2, region="eu")
    hour.send()

    def count(**parameters: str) -> int:
        found = server.get_json("/api/alert-rule-preview", query=f"{FAILURES} > 0", window="1m", **parameters)
        assert all(period["labels"] == {"span.region": "eu"} and period["end"] for period in found["periods"])
        return found["periods_total"]

    assert [count(), count(**{"for": "2m"}), count(**{"for": "3m"}), count(environment="staging")] == [2, 1, 0, 0]


def test_a_mute_holds_an_alert_back_until_it_is_removed(clew: Start) -> None:
    with Proxy("", ACCEPT) as proxy:
        server = clew(f"querier.incidents.webhook_url={proxy.url}")
        send_failures(server)
        mute = send(server, "POST", "/api/mutes", {"filter": {"service": "shop"}, "duration": "1h"}).json()
        put(server, "muted")
        put(server, "unmuted", '{ resource.service.name = "cart" } | rate() > 1', no_data=True)
        wait_until(lambda: events(proxy, "unmuted"), "the alert of another service")
        assert not events(proxy, "muted")
        assert send(server, "DELETE", f"/api/mutes/{mute['id']}").status == 204
        wait_until(lambda: events(proxy, "muted"), "the alert after the mute")


def test_an_alert_outlasts_failed_evaluations_and_a_restart(clew: Start) -> None:
    with Proxy("", ACCEPT) as proxy:
        server = clew(f"querier.incidents.webhook_url={proxy.url}", "querier.query.series_max=1")

        def wait_for_round(name: str) -> None:
            put(server, name)
            wait_until(lambda: events(proxy, name), f"the alert {name}")

        send_failures(server)
        wait_for_round("failures")
        # Now both regions pass the threshold, which is a series too many.
        put(server, "failures", f"{FAILURES} > 1")
        wait_for_round("before")
        [rule] = server.get_json("/api/alert-rules", name="failures")["rules"]
        assert rule["state"] == "firing" and "series_max" in rule["problem"], rule
        assert "series_max" in Assistant(server, server.headers, prefix="").text("documents", {}, is_error=False)
        server.kill9()
        server.start()
        wait_for_round("after")
        assert [of["event"] for of in events(proxy, "failures")] == ["rule_firing"]
        put(server, "failures", f"{FAILURES} > 8")
        wait_until(lambda: events(proxy, "failures")[-1]["event"] == "rule_resolved", "the end of the alert")


def test_texts_of_rules_and_spans_are_no_markup_in_slack_or_in_annotations(clew: Start) -> None:
    markup = "<!channel> [pay](https://a.example)"
    with Proxy("", ACCEPT) as slack, Proxy("", ACCEPT) as alertmanager:
        receivers = [{"name": "chat", "slack_url": slack.url}, {"name": "pager", "alertmanagers": [alertmanager.url]}]
        server = clew(f"querier.incidents.receivers={json.dumps(receivers)}")
        hour = Hour(server)
        hour.add("shop", minute=55, status=2, region=markup)
        hour.send()
        put(server, "%3C!here%3E", f"{FAILURES} > 0", description=markup, owner="<!everyone>")
        message = json.dumps(wait_until(slack.bodies, "a message")[0])
        [alert] = wait_until(lambda: [of for body in alertmanager.bodies() for of in body], "an alert")[:1]
        assert alert["labels"]["span_region"] == markup
        annotations = json.dumps(alert["annotations"])
        for text in (message, annotations):
            assert "channel" in text and "<!" not in text and "https://a.example" not in text, text
        assert "](" not in annotations


def test_a_receiver_hears_of_an_alert_once_although_the_notifier_dies(clew: Start) -> None:
    with Proxy("", ACCEPT) as proxy:
        cluster = Cluster(clew, settings=[f"querier.incidents.webhook_url={proxy.url}"])
        cluster.wait_healthy()
        traces = send_failures(cluster.nodes[0])

        def wait_for_round(node: Clew, name: str) -> None:
            put(node, name)
            wait_until(lambda: events(proxy, name), f"the alert {name}")

        wait_for_round(cluster.nodes[0], "failures")
        # A round stores what it has delivered before the next one begins.
        wait_for_round(cluster.nodes[0], "next")
        max(cluster.nodes, key=lambda node: node.metric("clew_querier_alert_rule_evaluations_total")).kill9()
        survivor = cluster.alive()[0]
        wait_for_round(survivor, "after")
        put(survivor, "failures", f"{FAILURES} > 8")
        wait_until(lambda: len(events(proxy, "failures")) > 1, "the end of the alert")
        fired, ended = events(proxy, "failures")
        assert (fired["event"], ended["event"]) == ("rule_firing", "rule_resolved")
        assert fired["headline"] == "failures: span.region=eu: 8"
        assert fired["traces"] and {link[-32:] for link in fired["traces"]} <= traces


def test_no_rule_of_a_round_resolves_its_alert_while_a_shard_is_down(clew: Start) -> None:
    cluster = Cluster(clew, nodes=6, settings=["metastore.shards=1"], roles=["metastore", "distributor", "querier"])
    cluster.wait_healthy()
    server, services = cluster.nodes[0], ("shop", "cart")

    def send_spans(status: int) -> None:
        hour = Hour(server)
        for service in services:
            hour.add(service, minute=57, status=status)
        hour.send()

    def all_fire(has_problem: bool) -> bool:
        rules = server.get_json("/api/alert-rules")["rules"]
        return [(rule["state"], "problem" in rule) for rule in rules] == [("firing", has_problem)] * 4

    def put_rules(threshold: float) -> None:
        for service, window in itertools.product(services, ("10m", "20m")):
            query = f'{{ resource.service.name = "{service}" && status = error }} | count_over_time() > {threshold}'
            put(server, f"{service}-{window}", query, window=window)

    # The block stays readable, and has no failure.
    send_spans(status=0)
    cluster.flush()
    send_spans(status=2)
    put_rules(0)
    wait_until(lambda: all_fire(has_problem=False), "the alerts")
    for node in cluster.nodes[3:]:
        node.kill9()
    # A changed rule is evaluated at once.
    put_rules(0.5)
    wait_until(lambda: all_fire(has_problem=True), "alerts that say what could not be read")
