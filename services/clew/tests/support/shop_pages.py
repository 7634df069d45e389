"""Recordings of the real shop for browser tests. Both functions return the time range as links have it."""

import time

import real_shop  # noqa: F401 (it puts the modules below on the path)
from harness import Clew

# isort: split
from recording import load_manifest
from replay import Phase, replay, replay_once

LEDGERS = {name: recording.ledger for name, recording in load_manifest().items()}


def minute(minutes_ago: int) -> int:
    return (int(time.time()) // 60 - minutes_ago) * 60


def send_recording(server: Clew, name: str, end: int | None = None) -> str:
    """Sends every trace once, so that the counts are those of its ledger. The range has three minutes."""
    end = end or minute(1)
    replay_once(server.otlp_url, server.headers.get("x-scope-orgid"), name, end)
    return f"from={end - 180}&to={end}"


def send_scenario(server: Clew, rate: float = 60, end: int | None = None, **minutes: int) -> str:
    """Sends recordings in turn, such as `healthy=20, dropped_index=5`, with `rate` traces per minute."""
    end = end or minute(0)
    phases = [Phase(name.replace("_", "-"), length) for name, length in minutes.items()]
    replay(server.otlp_url, server.headers.get("x-scope-orgid"), phases, end, rate)
    return f"from={end - 60 * sum(minutes.values())}&to={end}"
