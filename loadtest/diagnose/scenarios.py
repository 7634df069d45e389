"""Incidents: the faults of each, and what a diagnosis has to say about them."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from faults import ILLEGAL_STATE, NEW_VERSION, NULL_POINTER, REFUSED, UNAVAILABLE, Effect, Fault
from otlp import Attributes
from simulation import name_pod
from topology import CARD_API


@dataclasses.dataclass(frozen=True)
class ExpectedCause:
    """A cause has one of `kinds` and one of `services`, and all of `fields`.

    `only` lists alternatives: the cause has all attributes of one of them. Requests that `effect` struck count as
    affected.
    """

    effect: Effect
    kinds: Sequence[str]
    services: Sequence[str]
    only: Sequence[Attributes] = ()
    fields: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class Scenario:
    """Further causes may name the services in `involved`; any other service is a wrong culprit."""

    faults: Sequence[Fault]
    expected: Sequence[ExpectedCause] = ()
    involved: Sequence[str] = ()
    min_minutes: float = 0


HEAVY_CUSTOMER: Attributes = {"customer.id": "c-1742"}
RELEASED: Attributes = {"service.version": NEW_VERSION}
RELEASED_IN_REGION: Attributes = {**RELEASED, "cloud.region": "eu-west-1"}
BAD_POD: Attributes = {"k8s.pod.name": name_pod("catalog", 1)}
SLOW_SHARD: Attributes = {"k8s.pod.name": name_pod("index", 2)}

SCENARIOS = {
    "queue-lag": Scenario(
        [Fault(Effect.LAG, "notifications", amount=100_000)],
        [ExpectedCause(Effect.LAG, ["queue"], ["notifications"], fields={"queue": "order-events"})],
    ),
    "queue-lag-links": Scenario(
        [Fault(Effect.LAG, "fraud", amount=100_000)],
        [ExpectedCause(Effect.LAG, ["queue"], ["fraud"], fields={"queue": "payment-events"})],
    ),
    "pool": Scenario(
        [Fault(Effect.WAIT, "orders", "ordersdb", 180)],
        [ExpectedCause(Effect.WAIT, ["wait"], ["orders"], fields={"callee": "ordersdb"})],
    ),
    "heavy-customer": Scenario(
        [Fault(Effect.CUSTOMER, "frontend", "GET /orders", 4, where=HEAVY_CUSTOMER),
         Fault(Effect.REPEAT, "orders", "ordersdb", 30, where=HEAVY_CUSTOMER)],
        [ExpectedCause(Effect.REPEAT, ["more_calls"], ["ordersdb"], [HEAVY_CUSTOMER])],
        involved=["orders"],
    ),
    "cache-misses": Scenario(
        [Fault(Effect.MISS, "catalog", "productcache", probability=0.7)],
        [ExpectedCause(Effect.MISS, ["more_calls"], ["catalogdb"], [{"cache.hit": False}])],
        involved=["catalog"],
    ),
    "rare-exception": Scenario(
        [Fault(Effect.FAIL, "orders", probability=0.025, exception=NULL_POINTER)],
        [ExpectedCause(Effect.FAIL, ["error"], ["orders"], fields={"exception": NULL_POINTER.type})],
        min_minutes=20,
    ),
    "failing-and-slow": Scenario(
        [Fault(Effect.FAIL, "cart", probability=0.3, exception=ILLEGAL_STATE),
         Fault(Effect.SLOW, "recommendations", amount=220)],
        [ExpectedCause(Effect.FAIL, ["error"], ["cart"], fields={"exception": ILLEGAL_STATE.type}),
         ExpectedCause(Effect.SLOW, ["own_time"], ["recommendations"])],
    ),
    "version-in-region": Scenario(
        [Fault(Effect.RELEASE, "catalog", amount=0.6),
         Fault(Effect.SLOW, "catalog", amount=250, where=RELEASED_IN_REGION)],
        [ExpectedCause(Effect.SLOW, ["own_time"], ["catalog"], [RELEASED_IN_REGION])],
    ),
    "large-beside-small": Scenario(
        [Fault(Effect.SLOW, "payments", amount=530), Fault(Effect.SLOW, "auth", amount=4)],
        [ExpectedCause(Effect.SLOW, ["own_time"], ["payments"])],
        involved=["auth"],
    ),
    "retry-storm": Scenario(
        [Fault(Effect.SLOW, "inventory", amount=700, probability=0.65),
         Fault(Effect.TIMEOUT, "checkout", "inventory", 400)],
        [ExpectedCause(Effect.SLOW, ["own_time", "more_calls", "error"], ["inventory"])],
        involved=["inventorydb"],
    ),
    "slow-dns": Scenario(
        [Fault(Effect.DNS, "checkout", "shipping", 400)],
        [ExpectedCause(Effect.DNS, ["call"], ["shipping"], fields={"caller": "checkout"})],
        involved=["checkout"],
    ),
    "slow-tls": Scenario(
        [Fault(Effect.TLS, "payments", CARD_API, 350)],
        [ExpectedCause(Effect.TLS, ["call"], [CARD_API], fields={"caller": "payments"})],
        involved=["payments"],
    ),
    "lock-contention": Scenario(
        [Fault(Effect.LOCK, "inventory", amount=400, probability=0.8)],
        [ExpectedCause(Effect.LOCK, ["own_time", "wait"], ["inventory"])],
    ),
    "rollout": Scenario(
        [Fault(Effect.RELEASE, "cart", amount=0.5), Fault(Effect.SLOW, "cart", amount=160, where=RELEASED)],
        [ExpectedCause(Effect.SLOW, ["own_time"], ["cart"], [RELEASED], {"release.version": NEW_VERSION})],
    ),
    "failing-rollout": Scenario(
        [Fault(Effect.RELEASE, "orders", amount=0.5),
         Fault(Effect.FAIL, "orders", probability=0.5, where=RELEASED, exception=NULL_POINTER)],
        [ExpectedCause(Effect.FAIL, ["error"], ["orders"], [RELEASED], {"release.version": NEW_VERSION})],
    ),
    "vanished-service": Scenario(
        [Fault(Effect.SKIP, "frontend", "recommendations")],
        [ExpectedCause(Effect.SKIP, ["traffic"], ["recommendations"])],
    ),
    "unreachable-service": Scenario(
        [Fault(Effect.FAIL_CALL, "checkout", "shipping", exception=REFUSED)],
        [ExpectedCause(Effect.FAIL_CALL, ["error", "traffic"], ["shipping"])],
    ),
    "traffic-drop": Scenario(
        [Fault(Effect.TRAFFIC, "frontend", amount=0.2)],
        [ExpectedCause(Effect.TRAFFIC, ["traffic"], ["frontend"])],
    ),
    "slow-shard": Scenario(
        [Fault(Effect.SLOW, "index", amount=300, where=SLOW_SHARD)],
        [ExpectedCause(Effect.SLOW, ["own_time"], ["index"], [SLOW_SHARD, {"search.shard": 2}])],
    ),
    "slow-service": Scenario(
        [Fault(Effect.SLOW, "shipping", amount=200)],
        [ExpectedCause(Effect.SLOW, ["own_time"], ["shipping"])],
    ),
    "slow-database": Scenario(
        [Fault(Effect.SLOW_CALL, "orders", "ordersdb", 120)],
        [ExpectedCause(Effect.SLOW_CALL, ["call"], ["ordersdb"])],
    ),
    "slow-network": Scenario(
        [Fault(Effect.SLOW_CALL, "frontend", "search", 150)],
        [ExpectedCause(Effect.SLOW_CALL, ["call"], ["search"], fields={"caller": "frontend"})],
        involved=["frontend"],
    ),
    "bad-pod": Scenario(
        [Fault(Effect.SLOW, "catalog", amount=200, where=BAD_POD)],
        [ExpectedCause(Effect.SLOW, ["own_time"], ["catalog"], [BAD_POD])],
    ),
    "n-plus-one": Scenario(
        [Fault(Effect.REPEAT, "orders", "ordersdb", 12)],
        [ExpectedCause(Effect.REPEAT, ["more_calls"], ["ordersdb"], fields={"caller": "orders"})],
        involved=["orders"],
    ),
    "failing-external-api": Scenario(
        [Fault(Effect.FAIL_CALL, "payments", CARD_API, probability=0.5, exception=UNAVAILABLE)],
        [ExpectedCause(Effect.FAIL_CALL, ["error"], [CARD_API, "payments"], fields={"exception": UNAVAILABLE.type})],
    ),
    "nothing": Scenario([]),
    "traffic-growth": Scenario([Fault(Effect.TRAFFIC, "frontend", amount=3)]),
    "clock-skew": Scenario([Fault(Effect.SKEW, "orders", amount=800, where={"k8s.pod.name": name_pod("orders", 0)})]),
    "clock-behind": Scenario([
        Fault(Effect.SKEW, "orders", amount=-2500, where={"k8s.pod.name": name_pod("orders", 1)}),
    ]),
    "harmless-release": Scenario([Fault(Effect.RELEASE, "catalog", amount=1)]),
}
