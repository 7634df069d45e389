"""Markers show beside what happened after them, and notes in the reports of incidents."""

from assistant import Assistant
from cluster import wait_until
from harness import Clew, Start, run_checked
from json_requests import send
from watched_service import WatchedService, list_incidents


def test_markers_are_found_by_time_service_and_environment(server: Clew) -> None:
    for name, fields in {"old": {"time": "now-3h"}, "all": {"time": "now-9m"},
                         "cart": {"time": "now-8m", "service": "cart"},
                         "staging": {"time": "now-7m", "environment": "staging"}}.items():
        assert send(server, "PUT", f"/api/markers/{name}", {"text": name, **fields}).status == 200

    def find(**parameters: str) -> list[str]:
        return [marker["name"] for marker in server.get_json("/api/markers", **parameters)["markers"]]

    assert find(since="4h") == ["old", "all", "cart", "staging"]
    assert find(since="1h", service="shop") == ["all", "staging"]
    assert find(since="1h", environment="production") == ["all", "cart"]
    assert send(server, "PUT", "/api/markers/note", {"text": "a", "incident": "1" * 16}).status == 404


def test_a_diagnosis_and_an_incident_show_markers_and_notes(clew: Start) -> None:
    server, orders = clew(), WatchedService()
    orders.send(server, range(35, 59), failing=range(53, 59))
    [incident] = wait_until(lambda: list_incidents(server), "an incident")

    def run(*arguments: str) -> str:
        return run_checked(*arguments, f"--url={server.url}").stdout

    run("mark", "new checkout", "--type=flag", "--service=orders", f"--at={orders.time(52)}", "--author=ci")
    run("mark", "other service", "--service=search", f"--at={orders.time(52)}")
    run("mark", "long before", f"--at={orders.time(1)}")
    run("mark", "rolled [back](//a.example)", f"--incident={incident['id']}")
    diagnosis = run("diagnose", f"--start={orders.time(53)}", f"--end={orders.time(59)}")
    assert "Flag of orders by ci: new checkout" in diagnosis
    assert "long before" not in diagnosis and "rolled" not in diagnosis

    assistant = Assistant(server, server.headers, prefix="")
    assert "new checkout" in assistant.text("diagnose", {"start": orders.time(53), "end": orders.time(59)},
                                            is_error=False)
    assert "rolled" in assistant.text("incidents", {"id": incident["id"]}, is_error=False)

    timeline = server.get_json(f"/api/incidents/{incident['id']}")["timeline"]
    assert [entry["kind"] for entry in timeline if entry["kind"] in ("deploy", "flag", "note")] == ["flag", "note"]
    report = server.get(f"/api/incidents/{incident['id']}", format="markdown").text
    [note] = [line for line in report.splitlines() if "rolled" in line]
    # A link is harmless inside a code span.
    assert "new checkout" in report and "[back](" not in "".join(note.split("`")[::2])
