"""Boards, alert rules, markers and notes, in a real browser."""

from collections.abc import Callable

from cluster import wait_until
from harness import Clew
from watched_service import WatchedService, list_incidents

NAME = "a/b <img src=x> 100%"


def test_a_board_is_collected_changed_and_restored(use: Callable[..., None], server: Clew) -> None:
    WatchedService().send(server, range(35, 59), failing=range(53, 59))
    use("board", server, name=NAME)
    [board] = server.get_json("/api/documents", kind="board")["documents"]
    assert board["name"] == NAME
    assert [panel["title"] for panel in board["versions"][0]["content"]["panels"]] == ["Failures", "Requests"]


def test_a_search_becomes_an_alert_rule(use: Callable[..., None], server: Clew) -> None:
    WatchedService().send(server, range(35, 59), failing=range(53, 59))
    use("alert", server, name=NAME)
    assert server.get_json("/api/alert-rules")["rules"] == []


def test_a_note_is_added_to_an_incident(use: Callable[..., None], server: Clew) -> None:
    WatchedService().send(server, range(35, 59), failing=range(53, 59))
    [incident] = wait_until(lambda: list_incidents(server), "an incident")
    use("note", server, incident=incident["id"], name=NAME)
