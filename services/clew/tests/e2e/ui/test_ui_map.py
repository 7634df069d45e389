"""The map, and the pages of services, databases, queues and hosts, in a real browser."""

import math

import pytest

from ledger import CLIENT, CONSUMER, PRODUCER
from map_traces import LONG_NAME, Traces

MARKUP = '<img src=x onerror="harmed=1"> "quoted" \\ a/b?c'


def percentile(values, quantile):
    return pytest.approx(sorted(values)[math.ceil(quantile * len(values)) - 1], rel=0.015)


@pytest.mark.long
def test_a_thousand_services(server, use):
    """Each service calls three others. One leaf fails, and another has two stray errors."""
    traces = Traces(server)
    spans = [traces.add("s0")]
    for number in range(1, 1_000):
        caller = (number - 1) // 3
        spans.append(traces.call(f"s{caller}", spans[caller], f"s{number}"))
    for _ in range(30):
        traces.call("s299", spans[299], "s900", status=2)
    for _ in range(2):
        traces.call("s233", spans[233], "s700", status=2)
    for name in (LONG_NAME, MARKUP):
        traces.call("s233", spans[233], name)
    traces.send()
    use("fleet", server, odd=[LONG_NAME, MARKUP])


def test_the_map_marks_what_got_slower(server, use):
    traces = Traces(server)
    for at in range(56 * 5):
        ago = 2 + at % 56
        root = traces.add("web", ago=ago)
        traces.call("web", root, "steady", ms=900)
        traces.call("web", root, "search", ms=200 if ago < 15 else 20)
        traces.add("web", root, kind=CLIENT, ms=50 if ago < 15 else 2, db__system="redis")
        sent = traces.add("web", root, kind=PRODUCER, messaging__destination__name="jobs")
        traces.add("worker", sent, kind=CONSUMER, after_ms=9_000 if ago < 15 else 20,
                   messaging__destination__name="jobs")
    traces.send()
    assert use("slowdowns", server) == ["Database redis, slower", "Service search, slower", "Service worker, lagging"]


def test_the_page_of_a_service(server, use):
    """Three slow minutes set the p99 of the hour. An average of the minutes' p99 would be far lower."""
    traces = Traces(server)
    durations = {"GET /cart": [], LONG_NAME: []}
    for ago in range(2, 52):
        version = "2.0" if ago < 8 else "1.0"
        for at in range(20):
            name = LONG_NAME if at < 4 else "GET /cart"
            durations[name].append(1_840 if ago in (5, 6, 7) and at >= 4 else 30 + at)
            client = traces.add("web", traces.add("web", ago=ago), kind=CLIENT)
            served = traces.add("cart", client, name=name, ms=durations[name][-1], version=version,
                                status=2 if ago < 7 and at > 14 else 0)
        traces.add("cart", served, kind=CLIENT, ms=9_000, version=version, db__system="redis")
    traces.add("cart", ago=70, ms=9_000, status=2)
    traces.send()
    shown = use("service", server)
    everything = sum(durations.values(), [])
    assert shown["totals"] == {"requests": "1,000 requests", "failures": "25 failed",
                               "p50": percentile(everything, 0.5), "p99": percentile(everything, 0.99)}
    assert shown["operations"] == {name: [percentile(values, 0.5), percentile(values, 0.99)]
                                   for name, values in durations.items()}
    mean = pytest.approx(sum(everything) / 1_000, rel=0.005)
    assert shown["callers"] == {"web": [mean, percentile(everything, 0.99)]}
    assert shown["dependencies"] == {"redis": [9_000]}


def test_databases_queues_and_hosts(server, use):
    traces = Traces(server)
    slow = "SELECT " + ", ".join(f"(column_{at} * 2)" for at in range(900)) + "\nFROM stock"
    for at in range(120):
        root = traces.add("orders", ago=2 + at % 40)
        # If the span of the query builder counted, too, it would be the slowest statement.
        builder = traces.add("orders", root, kind=CLIENT, ms=900, db__system="postgresql", db__namespace="stock",
                             db__query__text='SELECT * FROM "stock" WHERE id = ?')
        traces.add("orders", builder, kind=CLIENT, db__system="postgresql", db__namespace="stock",
                   db__query__text=f'SELECT * FROM "stock" WHERE id = {at}')
        # Redis numbers its databases, so its address names it.
        traces.add("orders", root, kind=CLIENT, db__system="redis", db__namespace="0", server__address="cache")
        traces.add("orders", root, kind=CLIENT, server__address="pay.example", status=2 if at < 30 else 0)
        # The queue has the name of a service, and each message is consumed in the trace that sent it.
        for queue, consumer, wait in (("orders", "mail", 3_000), ("audit-log", "audit", 50)):
            sent = traces.add("orders", root, kind=PRODUCER, messaging__destination__name=queue)
            traces.add(consumer, sent, kind=CONSUMER, after_ms=10 + wait, messaging__destination__name=queue)
        # The consumer of this queue only links to the producer.
        sent = traces.add("orders", root, kind=PRODUCER, messaging__destination__name="invoices")
        received = traces.add("billing", ago=2 + at % 40, after_ms=710, kind=CONSUMER,
                              messaging__destination__name="invoices")
        received.links.add(trace_id=sent.trace_id, span_id=sent.span_id)
    traces.add(MARKUP, kind=CLIENT, ms=800, name="report", db__system="postgresql", db__name="stock",
               db__statement=slow)
    traces.send()
    use("peers", server, caller=MARKUP)
