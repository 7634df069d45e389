"""The log records, error groups, usage, incidents, mute rules and pins of a server, to compare releases."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

from harness import Clew

LOGGED_PHRASE = "ledger is locked"


def read_records(server: Clew, start: int, end: int) -> dict[str, Any]:
    whole = {"start": start, "end": end}
    pins = sorted(pin["id"] for pin in server.get_json("/api/pins")["pins"])
    # The ID of a trace has 32 digits.
    incidents = [server.get_json(f"/api/incidents/{pin}") for pin in pins if len(pin) < 32]
    traces = server.get_json("/api/search", q=f'{{ "{LOGGED_PHRASE} by" }}', limit=10_000, **whole)["traces"]
    groups = server.get_json("/api/errors", **whole)["groups"]
    services = server.get_json("/api/usage", **whole)["services"]
    mutes = server.get_json("/api/mutes")["mutes"]
    return {
        "traces with a logged phrase": sorted(trace["traceID"] for trace in traces),
        "failures by service": sorted([group["service"], group["count"]] for group in groups),
        "usage": {each["service"]: [each["spans"], each["logs"], each["bytes"]] for each in services},
        "pins": pins,
        "mutes": sorted([each["id"], each["filter"], each["end"], each["comment"]] for each in mutes),
        "pinned incidents": [
            [each["id"], each["onset"], each["causes"][0]["service"], LOGGED_PHRASE in json.dumps(each)]
            for each in incidents
        ],
    }


def without_ended_mutes(records: dict[str, Any]) -> dict[str, Any]:
    """A server forgets a mute rule after its end."""
    mutes = [mute for mute in records.get("mutes", []) if datetime.fromisoformat(mute[2]) > datetime.now(UTC)]
    return {**records, "mutes": mutes}


def record_differences(want: dict[str, Any], server: Clew) -> Iterator[str]:
    got = without_ended_mutes(read_records(server.as_tenant(want["tenant"]), want["start"], want["end"]))
    for name, wanted in without_ended_mutes(want["records"]).items():
        if got[name] != wanted:
            yield f"{want['tenant']} {name}: {got[name]} instead of {wanted}"
