"""What can be done to the running shop, and what the true cause is then."""

import concurrent.futures
import contextlib
import dataclasses
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator

from live_shop import CUSTOMERS, Shop
from recording import Cause
from shop_traffic import LARGEST_CUSTOMER, USUAL_BAD_INPUT, run_traffic

# Leaving the context repairs the shop.
Fault = Callable[[Shop], contextlib.AbstractContextManager[None]]


@dataclasses.dataclass(frozen=True)
class Experiment:
    description: str
    faults: list[Fault] = dataclasses.field(default_factory=list)
    cause: Cause | None = None
    seconds: int = 16
    ordered: bool = False
    bad_input: float = USUAL_BAD_INPUT


def reversible(apply: Callable[[Shop], object], repair: Callable[[Shop], object]) -> Fault:
    @contextlib.contextmanager
    def fault(shop: Shop) -> Iterator[None]:
        apply(shop)
        yield
        repair(shop)

    return fault


def repeated(action: Callable[[Shop], object], pause: float) -> Fault:
    @contextlib.contextmanager
    def fault(shop: Shop) -> Iterator[None]:
        ended = threading.Event()

        def repeat() -> None:
            while not ended.wait(pause):
                action(shop)

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            task = pool.submit(repeat)
            try:
                yield
            finally:
                ended.set()
            task.result()

    return fault


def flag(name: str) -> Fault:
    return lambda shop: shop.flag(name)


def sql(database: str, apply: str, repair: str) -> Fault:
    return reversible(lambda shop: shop.sql(database, apply), lambda shop: shop.sql(database, repair))


def stopped(name: str) -> Fault:
    return reversible(lambda shop: shop.kill(name), lambda shop: shop.start(name))


def deployed(name: str, version: str | None = None, **settings: str) -> Fault:
    def deploy(shop: Shop) -> None:
        shop.restart(name, version, settings)
        run_traffic(shop, 3, "warm-up")

    return reversible(deploy, lambda shop: shop.restart(name))


def crash_inventory(shop: Shop) -> None:
    shop.kill("inventory")
    time.sleep(3)
    shop.start("inventory")


def burn_cpu(_shop: Shop) -> None:
    program = f"import time\nend = time.monotonic() + {random.uniform(0.5, 2)}\nwhile time.monotonic() < end: pass"
    for process in [subprocess.Popen([sys.executable, "-c", program]) for _ in range(2)]:
        process.wait()


def expire_sessions(shop: Shop) -> None:
    shop.redis("sessions", "".join(f"DEL session:{each}\n" for each in range(CUSTOMERS * 3 // 4)))


def with_noise(experiment: Experiment) -> Experiment:
    description = f"{experiment.description} Other processes compete for the CPU."
    return dataclasses.replace(experiment, description=description, faults=[*experiment.faults, repeated(burn_cpu, 1)])


HEALTHY = Experiment("Nothing is wrong.", seconds=40)
DROPPED_INDEX = Experiment(
    "The index of the reviews is dropped.",
    [sql("products", "DROP INDEX reviews_by_product", "CREATE INDEX reviews_by_product ON reviews (product_id)")],
    Cause("slow_call", "products", "catalog", ["FROM reviews"]))
RATE_LIMITED = Experiment(
    "The external API answers 60 % of the calls with 429.",
    [flag("rate-limit")], Cause("error", "provider", "payments", ["127.0.8.7", "429"]))
BACKLOG = Experiment(
    "The consumer is throttled, so the lag of its queue grows to about a minute.",
    [flag("throttled-mailer")], Cause("backlog", "mailer", "orders", ["order-events"]), seconds=20, ordered=True)

# Those that restart Node or Java come last, because these take long to reach their former speed.
EXPERIMENTS = {
    "cold-start": Experiment("The first requests after all programs have started.", ordered=True),
    "bad-input": Experiment("Most checkouts run into a bug in Node, Java or Python.", seconds=10, bad_input=0.8),
    "healthy": dataclasses.replace(HEALTHY, seconds=90),
    "dropped-index": DROPPED_INDEX,
    "rate-limited": RATE_LIMITED,
    "missing-column": Experiment(
        "A migration renames a column that is still in use.",
        [sql("products", "ALTER TABLE reviews RENAME stars TO rating", "ALTER TABLE reviews RENAME rating TO stars")],
        Cause("error", "products", "catalog", ['column "stars" does not exist'])),
    "hung-server": Experiment(
        "The gRPC server hangs.",
        [reversible(lambda shop: shop.processes["inventory"].send_signal(signal.SIGSTOP),
                    lambda shop: shop.restart("inventory"))],
        Cause("unavailable", "inventory", "catalog")),
    "crash-loop": Experiment(
        "The gRPC server crashes every ten seconds, and loses the spans that it has not sent.",
        [repeated(crash_inventory, 7)], Cause("unavailable", "inventory", "catalog"), seconds=21),
    "held-lock": Experiment(
        "Another client keeps locking the table of orders.",
        [repeated(lambda shop: shop.sql("sales", "BEGIN; LOCK orders; SELECT pg_sleep(1.5); COMMIT"), 0.3)],
        Cause("slow_call", "sales", "orders", ["orders"])),
    "expired-sessions": Experiment(
        "Most sessions are lost, so customers get 401.",
        [reversible(expire_sessions, Shop.create_sessions)], Cause("error", "frontend", "traefik", ["401"])),
    "stopped-redis": Experiment(
        "The Redis with the sessions is down.", [stopped("sessions")], Cause("unavailable", "sessions", "frontend")),
    "slow-redis": Experiment(
        "The Redis with the cache keeps pausing.",
        [repeated(lambda shop: shop.redis("cache", "CLIENT PAUSE 400"), 0.5)], Cause("slow_call", "cache", "catalog")),
    "slow-provider": Experiment(
        "The external API takes five times as long.",
        [flag("slow-provider")], Cause("slow_call", "provider", "payments", ["127.0.8.7"])),
    "failing-payments": Experiment(
        "Half of all payments fail with an exception that is only logged.",
        [flag("no-euro-rate")], Cause("error", "payments", "orders", ["TypeError"])),
    "blocked-event-loop": Experiment(
        "A synchronous job blocks Node's event loop.",
        [flag("synchronous-job")], Cause("saturation", "frontend", "traefik")),
    "one-customer": Experiment(
        "One customer has a damaged order. Only a span of the frontend has the customer's ID.",
        [sql("sales", f"INSERT INTO orders VALUES (0, 'customer-{LARGEST_CUSTOMER}', NULL)",
             "DELETE FROM orders WHERE id = 0")],
        Cause("error", "orders", "frontend", ["NullPointerException", f"customer-{LARGEST_CUSTOMER}"]), seconds=30),
    "backlog": BACKLOG,
    "healthy-later": HEALTHY,
    "noisy": with_noise(HEALTHY),
    "noisy-backlog": with_noise(BACKLOG),
    "noisy-dropped-index": with_noise(DROPPED_INDEX),
    "noisy-rate-limited": with_noise(RATE_LIMITED),
    "harmless-release": Experiment("A release of inventory changes nothing.", [deployed("inventory", "0.10.0")]),
    "small-pool": Experiment(
        "SQLAlchemy's pool has one connection, which a background job holds most of the time.",
        [deployed("catalog", POOL_SIZE="1")], Cause("pool", "catalog")),
    "slow-release": Experiment(
        "A release of catalog takes 60 ms longer for a product.",
        [deployed("catalog", "1.1.0")], Cause("own_time", "catalog", evidence=["1.1.0"])),
    "n-plus-one": Experiment(
        "A release of catalog makes a query for each review.",
        [deployed("catalog", "1.2.0")], Cause("more_calls", "products", "catalog", ["1.2.0"])),
    "busy-workers": Experiment(
        "Payments has one worker, for which requests wait.",
        [deployed("payments", WORKERS="1")], Cause("saturation", "payments", "orders")),
    "wrong-token": Experiment(
        "Payments expects another token, and answers 401.",
        [deployed("payments", TOKEN="rotated")], Cause("error", "payments", "orders", ["401"])),
    "stopped-service": Experiment(
        "Payments is down.", [stopped("payments")], Cause("unavailable", "payments", "orders")),
    "failing-release": Experiment(
        "A release of the frontend has a new TypeError, beside an old one.",
        [deployed("frontend", "3.3.0")], Cause("error", "frontend", "traefik", ["coupon", "3.3.0"])),
    "exceptions-as-logs": Experiment(
        "Like bad-input, and some inserts fail. Java's agent sends their exceptions as log records.",
        [deployed("orders", OTEL_SEMCONV_EXCEPTION_SIGNAL_PREVIEW="logs"),
         sql("sales", "ALTER TABLE orders ADD CONSTRAINT domestic CHECK (country = 'DE') NOT VALID",
             "ALTER TABLE orders DROP CONSTRAINT domestic")],
        bad_input=0.6),
}
