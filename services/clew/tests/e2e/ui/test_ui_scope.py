"""The environment and the namespace on every page, in a real browser."""

from collections.abc import Callable

from harness import Clew
from json_requests import send
from scoped_services import SERVICES, markers_in, send_services


def test_every_page_keeps_to_the_chosen_scope(server: Clew, use: Callable[..., dict[str, str]]) -> None:
    send_services(server)
    for service in SERVICES:
        slo = {"service": "api", "target": 99, **service.scope}
        assert send(server, "PUT", f"/api/slos/{service.marker}", slo).status == 200
    shown = {page: markers_in(text) for page, text in use("pages", server).items()}
    assert shown == {"namesake": {"cherry"}} | {
        page: {"apple"} for page in ("Service", "Home", "Diagnose", "Errors", "Search", "Map", "SLOs", "Usage")}
