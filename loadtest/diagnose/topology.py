"""The services of a web shop, and what each of their operations does. Durations are medians in milliseconds."""

from __future__ import annotations

import dataclasses
import json
import random
from collections.abc import Callable, Sequence

from otlp import Attributes


@dataclasses.dataclass(frozen=True)
class Operation:
    """An HTTP route (`GET /cart`), a gRPC method (`shop.Cart/Get`), or the handler of a topic."""

    service: str
    name: str
    ms: float
    steps: Sequence[Step] = ()


@dataclasses.dataclass(frozen=True)
class Call:
    """With `shards`, one call to each shard at the same time."""

    operation: Operation
    probability: float = 1.0
    shards: int = 0


@dataclasses.dataclass(frozen=True)
class Query:
    database: str
    statement: str
    ms: float
    system: str = "postgresql"


@dataclasses.dataclass(frozen=True)
class CacheLookup:
    cache: str
    hit_rate: float
    on_miss: Query


@dataclasses.dataclass(frozen=True)
class ExternalCall:
    """An HTTP call to a server that sends no spans."""

    host: str
    path: str
    ms: float
    attributes: Callable[[random.Random], Attributes] | None = None


@dataclasses.dataclass(frozen=True)
class Publish:
    """A `linked` consumer starts a trace of its own; others continue the producer's."""

    topic: str
    consumer: Operation
    linked: bool = False


@dataclasses.dataclass(frozen=True)
class Work:
    """An internal span."""

    name: str
    ms: float


Step = Call | Query | CacheLookup | ExternalCall | Publish | Work


@dataclasses.dataclass(frozen=True)
class Endpoint:
    """Where requests begin."""

    operation: Operation
    per_minute: float


def describe_charge(rng: random.Random) -> Attributes:
    body = {"amount": int(rng.lognormvariate(8, 0.8)), "currency": "EUR", "capture": True, "card": {"brand": "visa"}}
    return {"payment.request": json.dumps(body)}


SHOP_SERVICES = 14
CARD_API = "api.cards.example"

PRODUCT = Query(
    "catalogdb",
    "SELECT p.id, p.name, p.description, p.price_cents, array_agg(i.url ORDER BY i.position) AS images "
    "FROM products p LEFT JOIN product_images i ON i.product_id = p.id WHERE p.id = $1 GROUP BY p.id",
    28,
)
AUTH = Operation("auth", "shop.Auth/Verify", 2, [Query("sessions", "GET session:?", 0.6, "redis")])
GET_PRODUCT = Operation("catalog", "shop.Catalog/GetProduct", 4, [CacheLookup("productcache", 0.93, PRODUCT)])
LIST_PRODUCTS = Operation("catalog", "shop.Catalog/ListProducts", 5, [
    Query("catalogdb", "SELECT id, name, price_cents FROM products WHERE id = ANY($1)", 5),
])
RECOMMEND = Operation("recommendations", "GET /recommendations", 9, [Work("rank products", 7), Call(LIST_PRODUCTS)])
SEARCH = Operation("search", "GET /v1/search", 6, [
    Call(Operation("index", "shop.Index/Query", 14), shards=4),
    Call(LIST_PRODUCTS, 0.9),
])
GET_CART = Operation("cart", "shop.Cart/GetCart", 3, [Query("cartstore", "HGETALL cart:?", 0.8, "redis")])
LIST_ORDERS = Operation("orders", "GET /v1/orders", 7, [
    Query("ordersdb", "SELECT o.id, o.status, o.total_cents, o.created_at FROM orders o WHERE o.customer_id = $1 "
          "ORDER BY o.created_at DESC LIMIT $2", 5),
    Query("ordersdb", "SELECT product_id, quantity, price_cents FROM order_items WHERE order_id = ANY($1)", 4),
])
NOTIFY = Operation("notifications", "order-events", 8, [
    Work("render email", 5),
    ExternalCall("api.mail.example", "/v3/send", 45),
])
CHECK_FRAUD = Operation("fraud", "payment-events", 20, [
    Query("frauddb", "SELECT count(*) FROM payments WHERE card_hash = $1 AND created_at > now() - $2::interval", 7),
])
CREATE_ORDER = Operation("orders", "POST /v1/orders", 8, [
    Query("ordersdb", "INSERT INTO orders (customer_id, status, total_cents) VALUES ($1, $2, $3) RETURNING id", 6),
    Publish("order-events", NOTIFY),
])
RESERVE = Operation("inventory", "shop.Inventory/Reserve", 5, [
    Query("inventorydb", "UPDATE stock SET reserved = reserved + $1 WHERE product_id = $2 AND available >= $1", 5),
])
CHARGE = Operation("payments", "shop.Payments/Charge", 7, [
    ExternalCall(CARD_API, "/v1/charges", 110, attributes=describe_charge),
    Publish("payment-events", CHECK_FRAUD, linked=True),
])
QUOTE = Operation("shipping", "POST /v1/quotes", 11, [ExternalCall("api.carrier.example", "/rates", 40)])
PLACE_ORDER = Operation("checkout", "shop.Checkout/PlaceOrder", 10, [
    Call(GET_CART), Call(RESERVE), Call(QUOTE), Call(CHARGE), Call(CREATE_ORDER),
])
ROUTES: list[tuple[str, float, list[Step]]] = [
    ("GET /products/{id}", 0.33, [Call(GET_PRODUCT), Call(RECOMMEND, 0.8), Work("render page", 4)]),
    ("GET /search", 0.17, [Call(SEARCH), Work("render page", 5)]),
    ("GET /cart", 0.12, [Call(AUTH), Call(GET_CART), Call(GET_PRODUCT)]),
    ("GET /orders", 0.18, [Call(AUTH), Call(LIST_ORDERS)]),
    ("POST /checkout", 0.20, [Call(AUTH), Call(PLACE_ORDER)]),
]

DOMAINS = [
    "ads", "analytics", "billing", "coupons", "currency", "delivery", "giftcards", "invoices", "loyalty", "media",
    "partners", "pricing", "profiles", "returns", "reviews", "sellers", "support", "tax", "warehouse", "wishlist",
]
ROLES = ["gateway", "api", "reader", "writer", "rules", "ledger", "lookup", "export", "sync", "audit", "store", "admin"]


def build_shop(per_minute: float) -> list[Endpoint]:
    return [Endpoint(Operation("frontend", route, 5, steps), share * per_minute) for route, share, steps in ROUTES]


def build_other_systems(services: int, per_minute: float, rng: random.Random) -> list[Endpoint]:
    """Call trees of up to twelve services each, which have nothing to do with the shop."""
    endpoints = []
    for number, first in enumerate(range(0, services, len(ROLES))):
        domain = f"{DOMAINS[number % len(DOMAINS)]}{number // len(DOMAINS) + 1}"
        roles = ROLES[: services - first]
        steps: list[list[Step]] = [[] for _ in roles]
        operations = [
            Operation(f"{domain}-{role}", f"GET /{domain}/{role}" if index % 2 == 0 else f"{domain}.{role.title()}/Get",
                      rng.lognormvariate(1.8, 0.8), steps[index])
            for index, role in enumerate(roles)
        ]
        for index, operation in enumerate(operations[1:], 1):
            steps[rng.randrange(min(index, 4))].append(Call(operation, rng.choice([1, 1, 0.7, 0.4])))
            if rng.random() < 0.4:
                statement = f"SELECT * FROM {roles[index]} WHERE id = $1"
                steps[index].append(Query(f"{domain}db", statement, rng.uniform(2, 12)))
        endpoints.append(Endpoint(operations[0], per_minute * rng.uniform(0.5, 1.5)))
    return endpoints
