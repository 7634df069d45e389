"""After sampling and retention, a number is exact or says that it is not."""

import json
import time

import pytest

from compaction import blocks, command, wait_for
from harness import http
from ledger import Ledger, request, span
from sampling import sampled

COUNT = "{} | count_over_time()"
STRICT = {"x-clew-allow-partial": "false"}
KEEP_ERRORS = "keep all when { status = error }"


class Tenant:
    """Traffic of the last 40 minutes, in traces of one span."""

    def __init__(self, server, name):
        self.server, self.name, self.headers = server, name, {"x-scope-orgid": name}
        self.ledger = Ledger(server, metadata=tuple(self.headers.items()))
        self.base = (int(time.time()) // 60 - 41) * 60

    def send(self, minutes, count, fails_every=0, service="shop", **resource):
        spans, ids = [], self.ledger.random.randbytes
        for at in range(count):
            start = (self.base + 60 * minutes[at * len(minutes) // count] + 30) * 10**9
            spans.append(span(ids(16), ids(8), start=start, status=2 * (fails_every > 0 and at % fails_every == 0)))
        message = request(spans, service, **resource)
        if not service:
            del message.resource_spans[0].resource.attributes[0]
        assert self.ledger.send(message)

    def stored(self):
        return sum(block["spans"] for block in blocks(self.server) if block["tenant"] == self.name)

    def thin(self, *rules, below):
        body = json.dumps({"rules": rules}).encode()
        assert http("PUT", f"{self.server.url}/api/sampling", body, self.headers).status == 200
        wait_for(lambda: self.stored() < below, "traces are removed")

    def get(self, path, first=0, headers=(), **parameters):
        window = {"start": self.base + 60 * first, "end": self.base + 60 * 40}
        return self.server.get(path, headers={**self.headers, **dict(headers)}, **window, **parameters)

    def count(self, query, **options):
        """The total, and what the response says about it."""
        found = self.get("/api/metrics/query_range", q=query, step=60, **options).json()
        total = sum(sample.get("value", 0) for series in found.get("series", []) for sample in series["samples"])
        return total, found.get("message", "")


@pytest.fixture(scope="module")
def tenants(clew_of_module):
    """All have an old version of which 1% fails. It is sent first, so that they age together."""
    server = clew_of_module(*sampled(least=0), "multitenancy_enabled=true", "compactor.block_spans_max=200",
                            "querier.query_timeout=30s", "compactor.grace=31s")
    created = {name: Tenant(server, name) for name in ("counts", "weighted", "biased", "expired")}
    created["counts"].send(range(20), 3, service="")
    for tenant in created.values():
        tenant.send(range(20), 2_000, fails_every=100, container__image__tag="1")
        server.flush()
    return created


def test_counts_over_several_thinned_blocks(tenants):
    tenant = tenants["counts"]
    tenant.thin("keep 50% after 4s", below=1_200)
    tenant.thin("keep 25% after 4s", below=600)
    assert tenant.count(f"{COUNT} by (resource.service.name) with(exemplars=false)") == (2_003, "")
    # Rollups cannot tell whether a span without a service name matches.
    named = "{ resource.service.name != nil } | count_over_time()"
    # The last blocks may still be thinned between two queries.
    for _ in range(20):
        stored = tenant.stored()
        mixed, weighted = tenant.count(f"{named} with(exemplars=false)"), tenant.count(named, headers=STRICT)
        if tenant.stored() == stored:
            break
    assert mixed[0] == weighted[0] == pytest.approx(2_000, rel=0.2)
    assert "estimated" in mixed[1] and "estimated" in weighted[1]
    assert tenant.count(f"{COUNT} with(extrapolate=false)")[1] == ""
    assert tenant.count(COUNT, first=25) == (0, "")

    tenant.send(range(30, 40), 50, fails_every=1, service="other")
    errors = tenant.get("/api/errors", first=20, headers=STRICT).json()
    assert [(group["trend"], group["count"]) for group in errors["groups"]] == [("new", 50)]
    errors = tenant.get("/api/errors", first=20, q="{ name = `op` }").json()
    assert errors["sampled"] and "thinned" in errors["message"]
    assert [group["trend"] for group in errors["groups"]] == ["rising"]


@pytest.mark.parametrize(
    ("name", "share", "requests", "verdict"),
    [("weighted", "2%", 2_000, "more_errors"), ("biased", "none", 200, "too_few_requests")],
)
def test_a_release_after_a_thinned_version(tenants, name, share, requests, verdict):
    tenant = tenants[name]
    tenant.thin(KEEP_ERRORS, f"keep {share} after 4s", below=300)
    tenant.send(range(20, 40), requests, fails_every=25, container__image__tag="2")
    changes = tenant.get("/api/changes", first=10).json()
    assert [release["verdict"] for release in changes["releases"]] == [verdict]
    assert "thinned" in changes["message"]
    assert "thinned" in tenant.get("/api/diagnose", first=20, q="{ name = `op` }").json()["message"]
    errors = tenant.get("/api/errors").json()
    assert (errors["total"], errors.get("message")) == (20 + requests // 25, None)


def test_expired_spans_are_not_counted_as_none(tenants):
    tenant = tenants["expired"]
    assert command(tenant.server, "tenant", "set", tenant.name, "--retention", "1s").returncode == 0
    wait_for(lambda: tenant.stored() == 0, "the spans expire")
    for path, parameters in [("/api/errors", {}), ("/api/metrics/query", {"q": COUNT})]:
        assert "expired" in tenant.get(path, **parameters).json()["message"]
        assert tenant.get(path, headers=STRICT, **parameters).status == 422
    assert tenant.count(COUNT, first=25) == (0, "")
    assert tenant.server.metric("clew_querier_partial_total") == 0
