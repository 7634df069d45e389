"""The header and the home page in a real browser."""

import math
import time

import pytest

from harness import run_clew
from ledger import MILLISECOND, MINUTE, Ledger, request, span

LONG_NAME = "a-service-whose-name-has-no-end-" + "x" * 150
MARKUP = '<img src=x onerror="harmed=1"> "quoted" \\ & more'


def requests_of(ledger, service, minutes_ago, milliseconds, status=0, kind=2, **resource):
    """One request of each of these durations."""
    start = time.time_ns() - minutes_ago * MINUTE
    spans = [span(ledger.random.randbytes(16), ledger.random.randbytes(8), name="GET /", start=start + at,
                  duration=duration * MILLISECOND, status=status, kind=kind)
             for at, duration in enumerate(milliseconds)]
    return request(spans, service, **resource)


def send(ledger, messages):
    merged = messages[0]
    for message in messages[1:]:
        merged.resource_spans.extend(message.resource_spans)
    assert ledger.send(merged, timeout=60)


def test_percentiles_are_those_of_the_whole_range(server, use):
    """Three slow minutes set the p99 of the hour. An average of the minutes' p99 would be 13 times lower."""
    ledger = Ledger(server)
    minutes = {ago: [1840] * 20 if ago in (5, 6, 7) else list(range(30, 50)) for ago in range(2, 52)}
    send(ledger, [
        *(requests_of(ledger, "cart", ago, durations) for ago, durations in minutes.items()),
        requests_of(ledger, "cart", 9, [9_000] * 500, kind=3),
        requests_of(ledger, "cart", 70, [9_000] * 500, status=2),
        requests_of(ledger, "cart", 10, [40] * 25, status=2),
        requests_of(ledger, "cron", 10, [700] * 3, kind=1),
    ])
    exact = sorted([duration for durations in minutes.values() for duration in durations] + [40] * 25)
    shown = use("figures", server)
    assert shown["cart"]["errors"] == "25 of 1,025 requests failed"
    for name, quantile in {"p50": 0.5, "p99": 0.99}.items():
        assert shown["cart"][name] == pytest.approx(exact[math.ceil(quantile * len(exact)) - 1], rel=0.015)
        assert shown["cron"][name] == pytest.approx(700, rel=0.015)


@pytest.mark.long
def test_two_thousand_services(server, use):
    ledger = Ledger(server)
    send(ledger, [
        *(requests_of(ledger, f"service-{number}", 30, [5], deployment__environment="production")
          for number in range(1_996)),
        *(requests_of(ledger, "culprit", ago, [400 if ago < 12 else 20] * 12) for ago in range(2, 58)),
        requests_of(ledger, "stray", 40, [5, 5], status=2),
        requests_of(ledger, LONG_NAME, 30, [5] * 9, deployment__environment__name="staging"),
        requests_of(ledger, MARKUP, 30, [5] * 8, deployment__environment="staging"),
    ])
    use("fleet", server, staging=[LONG_NAME, MARKUP])


def test_the_header_with_tenants(clew, use):
    server = clew("multitenancy_enabled=true")
    for tenant in ("shop", "billing"):
        ledger = Ledger(server, metadata=[("x-scope-orgid", tenant)])
        send(ledger, [requests_of(ledger, f"{tenant}-api", 5, [5])])
    use("tenants", server)


def test_the_header_says_who_is_signed_in(clew, use, tmp_path):
    file = tmp_path / "access.yaml"
    token = run_clew("token", "new", "ada", "--rights", "read", "--tenants", "a,b", "--file", str(file)).stdout.strip()
    use("signed_in", clew("multitenancy_enabled=true", f"access.file={file}"), token=token)
