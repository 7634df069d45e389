"""Incidents: the faults of each, and what a diagnosis has to say about them."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

Attributes = dict[str, str | bool | int]


@dataclasses.dataclass(frozen=True)
class ExceptionTemplate:
    type: str
    message: str
    frames: tuple[str, ...]


@dataclasses.dataclass(frozen=True)
class Fault:
    """libs/testing/workload/src/scenario/demo/incident/fault.rs explains the effects and the fields."""

    effect: str
    node: str
    amount: float = 0
    probability: float = 1
    pods: int = 6
    is_of_customer: bool = False
    exception: ExceptionTemplate | None = None


@dataclasses.dataclass(frozen=True)
class ExpectedCause:
    """A cause has one of `kinds` and one of `services`, and all of `fields`.

    `only` lists alternatives: the cause has all attributes of one of them.
    """

    kinds: Sequence[str]
    services: Sequence[str]
    only: Sequence[Attributes] = ()
    fields: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class Scenario:
    """Each expected cause is that of the fault at the same position.

    Further causes may name the services in `involved`; any other service is a wrong culprit.
    """

    faults: Sequence[Fault]
    expected: Sequence[ExpectedCause] = ()
    involved: Sequence[str] = ()
    min_minutes: int = 0


NULL_POINTER = ExceptionTemplate(
    "java.lang.NullPointerException",
    'Cannot invoke "com.shop.common.Address.getPostalCode()" because "address" is null (customer {number})',
    (
        "com.shop.common.tax.TaxRegionResolver.resolve(TaxRegionResolver.java:64)",
        "com.shop.common.tax.TaxCalculator.lambda$applyRegionalRates$3(TaxCalculator.java:141)",
        "java.base/java.util.stream.ReferencePipeline$3$1.accept(ReferencePipeline.java:197)",
    ),
)
ILLEGAL_STATE = ExceptionTemplate("java.lang.IllegalStateException", "Record {id} has the unknown state {number}", (
    "com.shop.common.state.StateMachine.transition(StateMachine.java:88)",
))
UNAVAILABLE = ExceptionTemplate("com.shop.http.UpstreamException", "503 Service Unavailable for request {id}", (
    "com.shop.http.ApiClient.execute(ApiClient.java:203)",
))
REFUSED = ExceptionTemplate("java.net.ConnectException", "Connection refused: 10.4.0.7:{number}", (
    "java.base/sun.nio.ch.Net.pollConnect(Native Method)",
))
DEADLINE = ExceptionTemplate("io.grpc.StatusRuntimeException", "DEADLINE_EXCEEDED: call {id} timed out", (
    "io.grpc.stub.ClientCalls.blockingUnaryCall(ClientCalls.java:167)",
))

CARD_API = "api.cards.example"
NEW_VERSION = "2.3.0"
HEAVY_CUSTOMER: Attributes = {"customer.id": "c-1742"}
RELEASED: Attributes = {"service.version": NEW_VERSION}
RELEASED_IN_REGION: Attributes = {**RELEASED, "cloud.region": "eu-west-1"}
BAD_POD: Attributes = {"k8s.pod.name": "catalog-7d9c5-1"}
SLOW_SHARD: Attributes = {"k8s.pod.name": "index-7d9c5-1"}

SCENARIOS = {
    "queue-lag": Scenario(
        [Fault("lag", "notifications", 100_000)],
        [ExpectedCause(["queue"], ["notifications"], fields={"queue": "order-events"})],
    ),
    "queue-lag-links": Scenario(
        [Fault("lag", "fraud", 100_000)],
        [ExpectedCause(["queue"], ["fraud"], fields={"queue": "payment-events"})],
    ),
    "pool": Scenario(
        [Fault("wait", "ordersdb", 180)],
        [ExpectedCause(["wait"], ["orders"], fields={"callee": "ordersdb"})],
    ),
    "heavy-customer": Scenario(
        [Fault("repeat", "ordersdb", 30, is_of_customer=True), Fault("customer", "frontend", 4)],
        [ExpectedCause(["more_calls"], ["ordersdb"], [HEAVY_CUSTOMER])],
        involved=["orders"],
    ),
    "cache-misses": Scenario(
        [Fault("condition", "catalogdb", probability=0.72)],
        [ExpectedCause(["more_calls"], ["catalogdb"], [{"cache.hit": False}])],
        involved=["catalog"],
    ),
    "rare-exception": Scenario(
        [Fault("fail", "orders", probability=0.025, exception=NULL_POINTER)],
        [ExpectedCause(["error"], ["orders"], fields={"exception": NULL_POINTER.type})],
        min_minutes=20,
    ),
    "failing-and-slow": Scenario(
        [Fault("fail", "cart", probability=0.3, exception=ILLEGAL_STATE),
         Fault("slow", "recommendations", 220)],
        [ExpectedCause(["error"], ["cart"], fields={"exception": ILLEGAL_STATE.type}),
         ExpectedCause(["own_time"], ["recommendations"])],
    ),
    "version-in-region": Scenario(
        [Fault("slow", "catalog", 250, pods=2), Fault("release", "catalog", pods=4)],
        [ExpectedCause(["own_time"], ["catalog"], [RELEASED_IN_REGION])],
    ),
    "large-beside-small": Scenario(
        [Fault("slow", "payments", 530), Fault("slow", "auth", 4)],
        [ExpectedCause(["own_time"], ["payments"])],
        involved=["auth"],
    ),
    "retry-storm": Scenario(
        [Fault("slow", "inventory", 700, probability=0.65),
         Fault("timeout", "inventory", 400, exception=DEADLINE)],
        [ExpectedCause(["own_time", "more_calls", "error"], ["inventory"])],
        involved=["inventorydb"],
    ),
    "slow-dns": Scenario(
        [Fault("dns", "shipping", 400)],
        [ExpectedCause(["call"], ["shipping"], fields={"caller": "checkout"})],
        involved=["checkout"],
    ),
    "slow-tls": Scenario(
        [Fault("tls", CARD_API, 350)],
        [ExpectedCause(["call"], [CARD_API], fields={"caller": "payments"})],
        involved=["payments"],
    ),
    "lock-contention": Scenario(
        [Fault("lock", "inventory", 400, probability=0.8)],
        [ExpectedCause(["own_time", "wait"], ["inventory"])],
    ),
    "rollout": Scenario(
        [Fault("slow", "cart", 160, pods=3), Fault("release", "cart", pods=3)],
        [ExpectedCause(["own_time"], ["cart"], [RELEASED], {"release.version": NEW_VERSION})],
    ),
    "failing-rollout": Scenario(
        [Fault("fail", "orders", probability=0.5, pods=3, exception=NULL_POINTER), Fault("release", "orders", pods=3)],
        [ExpectedCause(["error"], ["orders"], [RELEASED], {"release.version": NEW_VERSION})],
    ),
    "vanished-service": Scenario(
        [Fault("condition", "recommendations", probability=0)],
        [ExpectedCause(["traffic"], ["recommendations"])],
    ),
    "unreachable-service": Scenario(
        [Fault("fail_call", "shipping", exception=REFUSED)],
        [ExpectedCause(["error", "traffic"], ["shipping"])],
    ),
    "traffic-drop": Scenario(
        [Fault("traffic", "frontend", 0.2)],
        [ExpectedCause(["traffic"], ["frontend"])],
    ),
    "slow-shard": Scenario(
        [Fault("slow", "index", 300, pods=1)],
        [ExpectedCause(["own_time"], ["index"], [SLOW_SHARD, {"search.shard": 1}])],
    ),
    "slow-service": Scenario(
        [Fault("slow", "shipping", 200)],
        [ExpectedCause(["own_time"], ["shipping"])],
    ),
    "slow-database": Scenario(
        [Fault("slow_call", "ordersdb", 120)],
        [ExpectedCause(["call"], ["ordersdb"])],
    ),
    "slow-network": Scenario(
        [Fault("slow_call", "search", 150)],
        [ExpectedCause(["call"], ["search"], fields={"caller": "frontend"})],
        involved=["frontend"],
    ),
    "bad-pod": Scenario(
        [Fault("slow", "catalog", 200, pods=1)],
        [ExpectedCause(["own_time"], ["catalog"], [BAD_POD])],
    ),
    "n-plus-one": Scenario(
        [Fault("repeat", "ordersdb", 12)],
        [ExpectedCause(["more_calls"], ["ordersdb"], fields={"caller": "orders"})],
        involved=["orders"],
    ),
    "failing-external-api": Scenario(
        [Fault("fail_call", CARD_API, probability=0.5, exception=UNAVAILABLE)],
        [ExpectedCause(["error"], [CARD_API, "payments"], fields={"exception": UNAVAILABLE.type})],
    ),
    "nothing": Scenario([]),
    "traffic-growth": Scenario([Fault("traffic", "frontend", 3)]),
    "clock-skew": Scenario([Fault("skew", "orders", 800, pods=1)]),
    "clock-behind": Scenario([Fault("skew", "orders", -2500, pods=1)]),
    "harmless-release": Scenario([Fault("release", "catalog")]),
}
