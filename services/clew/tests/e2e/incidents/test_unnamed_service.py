"""`service=<none>` selects the spans without a service name, as the page of that service asks."""

import pytest

from harness import Clew
from watched_service import REQUESTS_PER_MINUTE, WatchedService, list_incidents, wait_for_states

pytestmark = pytest.mark.own_server


def test_the_service_without_a_name_has_its_incidents_and_its_health(server: Clew) -> None:
    unnamed, orders = WatchedService(name=""), WatchedService("test")
    for service in (unnamed, orders):
        service.send(server, range(25, 50), failing=range(45, 50))
    wait_for_states(server, "open", "open")
    assert [each["environment"] for each in list_incidents(server, service="<none>")] == ["production"]
    health = server.get("/api/service-health", service="<none>", start=unnamed.time(25), end=unnamed.time(50)).json()
    assert [each["requests"] for each in health["services"]] == [25 * REQUESTS_PER_MINUTE]
