"""A service whose past minutes are sent at once, and the incidents that Clew finds in them."""

import random
import time
from typing import Any

from cluster import wait_until
from harness import Answer, Json, http
from ledger import attribute, request, span

REQUESTS_PER_MINUTE = 30
OPERATION = "POST /orders<img src=x onerror=harmed=true>"
MESSAGE = "@all [pay](//a.example) ` <!channel>\x1b[2J"
# Loaded history is judged two rounds after the last of it was seen.
SETTLING_ROUNDS = 5


class WatchedService:
    """Minutes count from an hour ago."""

    def __init__(self, environment: str = "production", name: str = "orders", owner: str = "") -> None:
        self.name, self.environment, self.owner = name, environment, owner
        self.start = (int(time.time()) // 60 - 60) * 60

    def time(self, minute: int) -> str:
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.start + 60 * minute))

    def send(self, server: Any, minutes: range, failing: range = range(0), slow: range = range(0)) -> None:
        """While it is failing, every other request fails: two thirds of those are of one customer."""
        rng, spans = random.Random(f"{self.name} {self.environment} {minutes}"), []
        for minute in minutes:
            for number in range(REQUESTS_PER_MINUTE):
                start, fails = (self.start + 60 * minute + 1 + number) * 10**9, minute in failing and number % 2
                spans.append(span(rng.randbytes(16), rng.randbytes(8), name=OPERATION, start=start,
                                  duration=((900 if minute in slow else 20) + number % 5) * 10**6,
                                  status=2 if fails else 0, customer__id="acme" if number % 3 else "globex"))
                if fails:
                    spans[-1].events.add(name="exception", time_unix_nano=start, attributes=[
                        attribute("exception.type", "Declined"), attribute("exception.message", MESSAGE)])
        body = request(spans, self.name, deployment__environment__name=self.environment,
                       service__namespace="shop", **({"service__owner": self.owner} if self.owner else {})
                       ).SerializeToString()
        headers = {**server.headers, "Content-Type": "application/x-protobuf"}
        wait_until(lambda: http("POST", server.otlp_http, body, headers).status == 200, "an acknowledgement")


def list_incidents(server: Any, **parameters: object) -> list[Json]:
    return server.get_json("/api/incidents", **parameters)["incidents"]


def wait_for_states(server: Any, *states: str) -> list[Json]:
    def check() -> list[Json]:
        found = list_incidents(server)
        assert tuple(each["state"] for each in found) == states, [(each["state"], each["verdict"]) for each in found]
        return found

    return wait_until(check, f"incidents that are {states}")


def wait_judged(server: Any) -> None:
    """Waits until the watcher of a single process is through with all that it has received."""
    rounds = server.metric("clew_querier_watch_rounds_total") + SETTLING_ROUNDS
    wait_until(lambda: server.metric("clew_querier_watch_rounds_total") >= rounds, "rounds of the watcher")
    wait_until(lambda: server.metric("clew_querier_watch_lag_seconds") == 0, "an idle watcher")


def send_open_and_ended(server: Any) -> tuple[WatchedService, Json, Json]:
    """The incident that has ended begins later than the open one."""
    orders, search = WatchedService(owner="checkout-team"), WatchedService("staging", "search")
    search.start = orders.start
    orders.send(server, range(15, 45), failing=range(35, 45))
    search.send(server, range(20, 54), slow=range(40, 46))
    wait_judged(server)
    opened, ended = wait_for_states(server, "open", "ended")
    return orders, opened, ended


def accept(server: Any, incident: Json, headers: dict[str, str] | None = None) -> Answer:
    url = f"{server.url}/api/incidents/{incident['id']}/accept"
    return http("POST", url, headers={**server.headers, **(headers or {})})


def kinds(incident: Json) -> list[str]:
    return [entry["kind"] for entry in incident["timeline"]]
