"""The web UI in a real browser."""

import re
import time

import pytest

from cluster import when_complete
from harness import http
from ledger import SECOND, Ledger, request, span
from matrix import with_sample

MARKUP = '<img src=x onerror="harmed=1"><script>harmed=1</script>'

# Compressed; the build has limits, too, but does not see what a server adds.
FIRST_PAINT_REQUESTS, FIRST_PAINT_BYTES = 30, 150_000


@pytest.fixture(scope="module")
def shop(clew_of_module):
    """A shop whose requests are slow on one pod."""
    server = clew_of_module()
    ledger = Ledger(server)
    for number in range(40):
        is_slow = number % 8 == 0
        name, pod = ("GET /slow", "cart-7") if is_slow else ("GET /quick", f"cart-{number % 3}")
        trace_id, root = ledger.random.randbytes(16), ledger.random.randbytes(8)
        start = time.time_ns() - (60 + number) * SECOND
        length = 2 * SECOND if is_slow else 5_000_000
        assert ledger.send(request([span(trace_id, root, name=name, start=start, duration=length)],
                                   k8s__pod__name=pod))
        child = span(trace_id, ledger.random.randbytes(8), root, name="SELECT", start=start + 1_000,
                     duration=length // 2, kind=3)
        assert ledger.send(request([child], "db"))
    return server


def test_from_the_first_page_to_the_first_trace(server, use):
    use("first_span", server, port=server.otlp_http_port)


def test_home_waits_for_the_figures_of_the_first_spans(shop, use):
    use("stale_home", shop, trace=shop.found_ids("{}", limit=1)[0])


@pytest.mark.parametrize("scenario", with_sample(["typo", "completion", "fold"], "completion"))
def test_a_person_at_work(shop, use, scenario):
    use(scenario, shop)


def test_why_a_service_is_slow(server, use):
    ledger = Ledger(server)
    minute, now = 60 * SECOND, time.time_ns()
    for ago in range(20, 0, -1):
        spans = {"shop": [], "stock": []}
        for number in range(12):
            trace_id, (root, call, served) = ledger.random.randbytes(16), (ledger.random.randbytes(8) for _ in range(3))
            start = now // minute * minute - ago * minute + number * 4 * SECOND
            took = (400 if ago <= 3 else 20) * 1_000_000 + number * 100_000
            spans["shop"] += [span(trace_id, root, name="GET /", start=start, duration=took + 9_000_000),
                              span(trace_id, call, root, name="look up", start=start, duration=took + 2_000_000, kind=3)]
            spans["stock"].append(span(trace_id, served, call, name="look up", start=start, duration=took))
        for service, sent in spans.items():
            assert ledger.send(request(sent, service))
    use("diagnose", server)


def test_a_name_that_is_markup_stays_text(server, use):
    ledger = Ledger(server)
    trace_id, root = ledger.random.randbytes(16), ledger.random.randbytes(8)
    assert ledger.send(request([span(trace_id, root, name=MARKUP, markup=MARKUP)], MARKUP))
    use("markup", server, name=MARKUP)


@pytest.mark.long
def test_a_trace_of_very_many_spans(server, use):
    ledger = Ledger(server)
    trace_id, root = ledger.random.randbytes(16), ledger.random.randbytes(8)
    count, start, parents = 100_000, time.time_ns() - 60 * SECOND, [root]
    spans = [span(trace_id, root, name="batch", start=start, duration=20 * SECOND)]
    for number in range(1, count):
        each = ledger.random.randbytes(8)
        name = "last of all" if number == count - 1 else f"step {number % 50}"
        spans.append(span(trace_id, each, parents[number // 20], name=name, kind=1,
                          start=start + number * 100_000, duration=50_000))
        parents.append(each)
    for first in range(0, count, 10_000):
        assert ledger.send(request(spans[first:first + 10_000]), timeout=60)
    # A query waits only seconds for acknowledged spans to be indexed.
    when_complete(lambda: server.trace_spans("ff" * 16))
    outline = server.get(f"/api/v2/traces/{trace_id.hex()}/outline", limit=3).json()
    assert outline["spanCount"] == count and sum(outline["spans"]["hidden"]) == count - 3
    use("large", server, trace=trace_id.hex(), spans=count, last="last of all")


def test_little_is_loaded_before_the_first_paint(clew, use):
    """Also below a prefix, where the address without a slash at its end leads to the page."""
    server = clew("querier.http_api_prefix=/team/traces")
    loaded = use("first_paint", server, "/team/traces")
    assert loaded["requests"] <= FIRST_PAINT_REQUESTS and loaded["bytes"] <= FIRST_PAINT_BYTES, loaded
    for address in ["/", "/team/traces"]:
        assert "<title>Clew" in http("GET", server.url + address).text


@pytest.mark.own_server
def test_files_are_kept_and_the_page_is_not(server):
    page = http("GET", server.url + "/")
    assert "default-src 'none'" in page.headers["content-security-policy"]
    assert page.headers["cache-control"] == "no-cache"
    path = re.search(r'src="(ui/\w+/app\.js)"', page.text).group(1)
    script = http("GET", f"{server.url}/{path}")
    assert script.status == 200 and "immutable" in script.headers["cache-control"]
    other = http("GET", f"{server.url}/ui/0000000000000000/app.js")
    assert other.status == 404 and "cache-control" not in other.headers
