"""Requests whose rollups do not fit into memory read them in parts, and give the same response."""

from harness import Start
from ledger import INTERNAL, SECOND, request
from service_graph import Sender

SERVICES, MINUTES = 600, 150


def test_changes_of_many_services_need_little_memory(clew: Start) -> None:
    server = clew("querier.incidents.enabled=false", "querier.merge_rollups_above=0", "compactor.poll_interval=1h")
    sender = Sender(server)
    end = sender.start // SECOND
    sender.start -= MINUTES * 60 * SECOND
    # The first five services appear in the window, and the next five get another version.
    for minute in range(MINUTES):
        batch, is_late = request([]), minute >= MINUTES - 30
        for number in range(0 if is_late else 5, SERVICES):
            spans = [sender.span(INTERNAL, name=name, after=(minute * 60 + 1) * SECOND) for name in ("load", "save")]
            version = "2" if is_late and number < 10 else "1"
            batch.resource_spans.extend(request(spans, f"s{number}", service__version=version).resource_spans)
        assert sender.ledger.send(batch)
        if minute % 15 == 14:
            server.flush()
    whole = server.get("/api/changes", start=end - MINUTES * 30, end=end).json()
    assert {change["service"] for change in whole["services"]} == {f"s{number}" for number in range(5)}

    server.stop()
    server.settings.append("read_memory_max=32MiB")
    server.start()
    in_parts = server.get("/api/changes", start=end - MINUTES * 30, end=end)
    assert in_parts.status == 200, in_parts.body
    assert in_parts.json() == whole
    assert server.metric('clew_read_memory_refused_total{reason="too_large"}') > 0
