"""From the home page to an incident, its post-mortem and its acceptance, in a real browser."""

from typing import Any

from watched_service import list_incidents, send_open_and_ended


def test_an_incident_is_found_copied_and_accepted(server: Any, use: Any) -> None:
    _, opened, _ = send_open_and_ended(server)
    use("incident", server, id=opened["id"], onset=opened["onset"])
    assert [each["id"] for each in list_incidents(server, state="accepted")] == [opened["id"]]
