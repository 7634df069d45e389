"""Customers and health checks. They send no trace context, and do not wait for each other."""

import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import random
import time

from live_shop import ADDRESSES, CUSTOMERS, Shop, wait_for

REQUESTS_PER_SECOND = 14
HEALTH_CHECKS_PER_SECOND = 6
HEALTH_PATHS = {"frontend": "/healthz", "catalog": "/health", "orders": "/actuator/health", "payments": "/ready"}
PAGES = ["product"] * 6 + ["reviews"] * 6 + ["compare"] + ["orders"] * 2 + ["checkout"] * 5
# One for a bug in each of Node, Java and Python.
BAD_INPUTS: list[dict[str, object]] = [
    {"shipping": None}, {"shipping": {"address": {"country": "NZ"}}}, {"currency": "CHF"},
]
# The share of checkouts with one of them. No real system is free of failures.
USUAL_BAD_INPUT = 0.03
LARGEST_CUSTOMER = 7


@dataclasses.dataclass(frozen=True)
class HttpRequest:
    service: str
    path: str
    session: int = 0
    body: str | None = None


def customer_request(rng: random.Random, bad_input: float) -> HttpRequest:
    session = LARGEST_CUSTOMER if rng.random() < 0.3 else rng.randrange(CUSTOMERS)
    product = rng.randrange(999)
    match rng.choice(PAGES):
        case "product":
            return HttpRequest("traefik", f"/api/products/{product}")
        case "reviews":
            return HttpRequest("traefik", f"/api/products/{product}/reviews")
        case "compare":
            return HttpRequest("traefik", f"/api/compare?a={product}&b={product + 1}")
        case "orders":
            return HttpRequest("traefik", "/api/orders", session)
        case _:
            cart = {
                "shipping": {"address": {"country": rng.choice(["DE", "US"])}},
                "currency": rng.choice(["EUR", "USD"]),
                "promotion": rng.choice([{"coupon": "WINTER"}, None]),
                **(rng.choice(BAD_INPUTS) if rng.random() < bad_input else {}),
            }
            body = json.dumps({key: value for key, value in cart.items() if value})
            return HttpRequest("traefik", "/api/checkout", session, body)


def send_request(shop: Shop, request: HttpRequest) -> None:
    if request.service not in shop.processes:
        return
    headers = {"X-Session": str(request.session), "Content-Type": "application/json"}
    with contextlib.closing(http.client.HTTPConnection(*ADDRESSES[request.service], timeout=60)) as connection:
        connection.request("POST" if request.body else "GET", request.path, request.body, headers)
        response = connection.getresponse()
        response.read()
    if request.service == "traefik":
        # The proxy passes every status on, so its customers keep its ledger. 4xx is a failure only for a caller.
        with (shop.state / "ledger").open("a") as ledger:
            for key, first_failure in (("traefik", 500), ("traefik -> frontend", 400)):
                ledger.write(f"{key}\t{'ok' if response.status < first_failure else 'failed'}\n")


def run_traffic(shop: Shop, seconds: float, seed: str, bad_input: float = USUAL_BAD_INPUT) -> None:
    """Returns when every request is answered, and every message is consumed."""
    rng = random.Random(seed)
    requests = [customer_request(rng, bad_input) for _ in range(round(seconds * REQUESTS_PER_SECOND))]
    schedule = [(rng.uniform(0, seconds), request) for request in requests]
    checks = [HttpRequest(*each) for each in HEALTH_PATHS.items()]
    for i in range(round(seconds * HEALTH_CHECKS_PER_SECOND)):
        schedule.append((i / HEALTH_CHECKS_PER_SECOND, checks[i % len(checks)]))
    with concurrent.futures.ThreadPoolExecutor(100) as pool, shop.flag("polling"):
        start, responses = time.monotonic(), []
        for offset, request in sorted(schedule, key=lambda entry: entry[0]):
            time.sleep(max(0, start + offset - time.monotonic()))
            responses.append(pool.submit(send_request, shop, request))
    for response in responses:
        response.result()

    def queue_is_empty() -> bool:
        lines = shop.ledger_lines()
        return lines.count("orders -> order-events\tok") == lines.count("order-events -> mailer\tok")

    wait_for("the mailer", queue_is_empty)
