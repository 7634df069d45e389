"""The last half hour of a small shop, whose faults begin and end when a test says so."""

import time
from collections.abc import Container

from harness import Clew
from ledger import CLIENT, ERROR, MILLISECOND, MINUTE, Ledger, request, span

PRODUCTS, CHECKOUT = "GET /products/{id}", "POST /checkout"
MARKUP = "<!channel> @here [x](http://fix.example)"
PER_MINUTE = 20


class Storefront:
    """The service `web`, whose two endpoints call `catalog` and `payments`."""

    def __init__(self, server: Clew) -> None:
        self.ledger = Ledger(server)
        self.now = time.time_ns() // MINUTE * MINUTE
        self.failed: dict[str, set[str]] = {"catalog": set(), "payments": set()}

    def send(self, minutes: range, catalog_fails: Container[int] = (), payments_fails: Container[int] = ()) -> None:
        """Minutes count from the current one, so they are negative.

        In a fault, 7 of 20 calls to the catalog fail and one is slow, whereas 18 of 20 payments fail.
        """
        spans: dict[str, list] = {"web": [], "catalog": [], "payments": []}
        draw = self.ledger.random
        for minute in minutes:
            for number in range(PER_MINUTE):
                for route, service, fails, is_slow in (
                    (PRODUCTS, "catalog", minute in catalog_fails and number % 3 == 0,
                     minute in catalog_fails and number == 1),
                    (CHECKOUT, "payments", minute in payments_fails and number > 1, False),
                ):
                    trace, root, call, visit = (draw.randbytes(size) for size in (16, 8, 8, 8))
                    common = {"start": self.now + minute * MINUTE + number * MINUTE // PER_MINUTE + MILLISECOND,
                              "duration": (120 if is_slow else draw.randint(40, 90)) * MILLISECOND,
                              "status": ERROR if fails else 0}
                    spans["web"] += [span(trace, root, name=route, **common),
                                     span(trace, call, root, name="call", kind=CLIENT, **common)]
                    spans[service].append(span(trace, visit, call, name="handle", **common))
                    if fails:
                        spans[service][-1].status.message = MARKUP
                        self.failed[service].add(trace.hex())
        first, *others = (request(own, service, service__namespace="shop", deployment__environment__name="prod")
                          for service, own in spans.items())
        for other in others:
            first.resource_spans.extend(other.resource_spans)
        assert self.ledger.send(first, timeout=60)
