"""A made-up Node.js application behind a proxy, with Redis, and PostgreSQL through Knex and pg.

Its spans follow those of the real programs. Traefik has a client span for each call, nginx has none, and both
name a request by its method alone once they have lost its route.
"""

import dataclasses
import random
from collections.abc import Iterator
from typing import Any

from ledger import CLIENT, ERROR, Ledger, request, span

HEALTHY_SECONDS, FAULT_SECONDS = 900, 220
REQUESTS_PER_SECOND = 1.5
CUSTOMERS = [f"customer-{letter}" for letter in "abcdefghijklmnopqrs"] + ["initech"]
# Each with the statements of one request.
ROUTES = {
    "GET /products": ["SELECT * FROM products LIMIT $1"],
    "GET /orders": ["SELECT * FROM orders WHERE customer = $1", "SELECT * FROM items WHERE id = $1"],
    "POST /orders": ["SELECT * FROM products WHERE id = $1", "INSERT INTO orders VALUES ($1)"],
}


@dataclasses.dataclass(frozen=True)
class Fault:
    """What goes wrong after the healthy time. By default, nothing does."""

    # The cache hangs. After so many seconds, the application stops.
    stops_after: float | None = None
    # After so many more, the proxy drops its routes, and answers with `unrouted_status`.
    loses_routes_after: float = 20
    unrouted_status: int = 503
    has_client_spans: bool = True
    # The queries of this customer take 1.5 s.
    slow_customer: str = ""
    # This share of the requests computes 23 ms longer, as on a busy host.
    jitter_share: float = 0
    # This share of the calls to the payment provider gets a 429, and is retried after a pause.
    throttled_share: float = 0
    # Half of the requests get this status from the application.
    status: int = 0
    # Half of the orders are declined, with status 200.
    declines: bool = False
    # So many seconds into the fault, the database begins to refuse writes.
    read_only_after: float | None = None
    # The payment provider takes so much longer.
    provider_delay_ms: float = 0


class ProxiedApp:
    """Traffic that ends at `end`, in seconds. It has only the spans that have ended by then."""

    def __init__(self, fault: Fault, end: int, seed: int = 1):
        self.fault, self.end, self.onset = fault, end, end - FAULT_SECONDS
        self.random = random.Random(seed)
        self.spans: dict[str, list[Any]] = {"proxy": [], "app": []}
        self.trace = b""
        now = float(self.onset - HEALTHY_SECONDS)
        while (now := now + self.random.expovariate(REQUESTS_PER_SECOND)) < end:
            self.trace = self.random.randbytes(16)
            self.serve(now)

    def requests(self) -> Iterator[Any]:
        for service, spans in self.spans.items():
            for first in range(0, len(spans), 4_000):
                yield request(spans[first:first + 4_000], service)

    def send(self, server: Any) -> None:
        ledger = Ledger(server)
        assert all(ledger.send(message) for message in self.requests())

    def takes(self, ms: float) -> float:
        return ms * self.random.lognormvariate(0, 0.25) / 1_000

    def add(self, service: str, ids: tuple[bytes, bytes], name: str, times: tuple[float, float], **fields: Any) -> None:
        start, end = times
        if end <= self.end:
            self.spans[service].append(
                span(self.trace, *ids, name, int(start * 1e9), int((end - start) * 1e9), **fields))

    def new_id(self) -> bytes:
        return self.random.randbytes(8)

    def serve(self, start: float) -> None:
        fault, root, age = self.fault, self.new_id(), start - self.onset
        name = self.random.choices([*ROUTES, "GET /static"], [49, 29, 20, 2])[0]
        method, route = name.split()
        customer = self.random.choice(CUSTOMERS)
        fields = {"http__request__method": method, "http__route": route, "customer__id": customer}
        down_for = -1 if fault.stops_after is None else age - fault.stops_after
        end, status = start + self.takes(0.3), 200
        if name in ROUTES and down_for >= fault.loses_routes_after:
            name, status = method, fault.unrouted_status
            del fields["http__route"]
        elif name in ROUTES:
            call, called = self.new_id() if fault.has_client_spans else root, end
            outcome: dict[str, Any] = {"error__type": "ECONNREFUSED"}
            if down_for >= 0:
                end, status = end + self.takes(0.5), 502
            else:
                end, status = self.handle(name, call, customer, end + self.takes(0.4))
                end, outcome = end + self.takes(0.4), {"http__response__status_code": status}
            if fault.has_client_spans:
                self.add("proxy", (call, root), method, (called, end), kind=CLIENT, status=ERROR * (status >= 400),
                         server__address="10.0.0.7", server__port=3000, http__request__method=method, **outcome)
        self.add("proxy", (root, b""), name, (start, end + self.takes(0.2)), status=ERROR * (status >= 500),
                 http__response__status_code=status, **fields)

    def handle(self, name: str, parent: bytes, customer: str, start: float) -> tuple[float, int]:
        """The application's part of a request. Returns its end and its status."""
        fault, visit = self.fault if start >= self.onset else Fault(), self.new_id()
        now, status, is_declined = start + self.takes(10), 200, False
        now += self.takes(23) * (self.random.random() < fault.jitter_share)
        if fault.status and self.random.random() < 0.5:
            status = fault.status
        else:
            took = self.takes(1) + 5.9 * (fault.stops_after is not None)
            self.add("app", (self.new_id(), visit), "get", (now, now + took), kind=CLIENT, db__system="redis")
            now += took
            for statement in ROUTES[name]:
                now, status = self.query(statement, visit, customer == fault.slow_customer, now)
            if name == "POST /orders" and status == 200:
                now, status = self.pay(fault, visit, now)
                is_declined = fault.declines and self.random.random() < 0.5
        now += self.takes(8)
        method, route = name.split()
        self.add("app", (visit, parent), name, (start, now), status=ERROR * (status >= 500), http__route=route,
                 http__request__method=method, http__response__status_code=status, order__declined=is_declined)
        return now, status

    def query(self, statement: str, visit: bytes, is_slow: bool, start: float) -> tuple[float, int]:
        verb, builder, after = statement.split()[0], self.new_id(), self.fault.read_only_after
        fails = verb == "INSERT" and after is not None and start >= self.onset + after
        end = start + self.takes(3) + self.takes(1_500) * is_slow
        fields = {"kind": CLIENT, "status": ERROR * fails, "db__system": "postgresql", "db__name": "shop",
                  "db__statement": statement}
        self.add("app", (self.new_id(), builder), f"pg.query:{verb} shop", (start + 0.0002, end), **fields)
        self.add("app", (builder, visit), f"{verb.lower()} shop", (start, end + 0.0002), **fields)
        return end + 0.0003, 500 if fails else 200

    def pay(self, fault: Fault, visit: bytes, now: float) -> tuple[float, int]:
        for pause in (2.0, 4.0, 8.0, 0.0):
            status = 429 if self.random.random() < fault.throttled_share else 200
            took = self.takes(15 if status == 429 else 60 + fault.provider_delay_ms)
            self.add("app", (self.new_id(), visit), "POST", (now, now + took), kind=CLIENT,
                     status=ERROR * (status == 429), server__address="pay.example", http__request__method="POST",
                     http__response__status_code=status)
            now += took
            if status == 200:
                return now, 200
            now += pause
        return now, 500
