"""Three services named `api`, which differ in their namespace or their environment."""

from dataclasses import dataclass

from harness import Clew
from ledger import CLIENT
from service_hour import Hour


@dataclass(frozen=True)
class ScopedService:
    namespace: str
    environment: str
    marker: str
    """A word in the names of its operation, its database and its versions, and in no other service's."""

    @property
    def scope(self) -> dict[str, str]:
        return {"namespace": self.namespace, "environment": self.environment}


SERVICES = [ScopedService("shop", "production", "apple"), ScopedService("billing", "production", "banana"),
            ScopedService("shop", "staging", "cherry")]
REQUESTS = 300


def markers_in(text: str) -> set[str]:
    return {service.marker for service in SERVICES if service.marker in text}


def send_services(server: Clew) -> Hour:
    """Each is released ten minutes before the end, and then fails half of its requests."""
    hour = Hour(server)
    for service in SERVICES:
        for at in range(REQUESTS):
            minute = 30 + at // 10
            is_released = minute >= 50
            resource = (("service.namespace", service.namespace), ("deployment.environment.name", service.environment),
                        ("service.version", f"{service.marker}-{1 + is_released}"))
            root = hour.add("api", minute=minute, resource=resource, name=f"GET /{service.marker}",
                            status=2 * (is_released and at % 2), **{service.marker: 1})
            hour.add("api", root, resource=resource, kind=CLIENT, ms=2, name="SELECT", db__system="postgresql",
                     db__namespace=f"{service.marker}-db")
    hour.send()
    return hour
