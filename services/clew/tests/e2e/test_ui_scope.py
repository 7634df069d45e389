"""The environment and the namespace on every page, in a real browser."""

from collections.abc import Callable

from harness import Clew
from scoped_services import markers_in, send_services


def test_every_page_keeps_to_the_chosen_scope(server: Clew, use: Callable[..., dict[str, str]]) -> None:
    send_services(server)
    shown = {page: markers_in(text) for page, text in use("pages", server).items()}
    assert shown == {"namesake": {"cherry"}} | {
        page: {"apple"} for page in ("Service", "Home", "Diagnose", "Errors", "Search", "Map")}
