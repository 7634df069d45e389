"""`clew changes check` tells a pipeline whether a version is worse than the old one."""

import pytest

from assistant import Assistant
from harness import Clew, run_checked
from service_hour import Hour


def send_versions(server: Clew, is_canary: bool, *, ms: int = 20, failing: int = 0, requests: int = 20) -> None:
    """Version 2 serves `requests` in each of the last ten minutes, beside version 1 or in its place."""
    hour = Hour(server)
    for minute in range(30, 60):
        for number in range(20 * (is_canary or minute < 50)):
            hour.add("api", minute=minute, ms=20 + number % 3, resource=(("service.version", "1"),))
        for number in range(requests * (minute >= 50)):
            hour.add("api", minute=minute, ms=ms + number % 3, status=2 * (number < failing),
                     resource=(("service.version", "2"),))
    hour.send()


def check(server: Clew, *arguments: str, code: int) -> str:
    return run_checked("changes", "check", "--service=api", *arguments, f"--url={server.url}",
                       f"--tenant={server.headers['x-scope-orgid']}", code=code).stdout


@pytest.mark.parametrize("is_canary", [False, True])
@pytest.mark.parametrize(("version", "code", "reason"), [
    ({}, 0, "passed: api, 2 against 1"), ({"ms": 200}, 1, "slower"), ({"failing": 6}, 1, "more errors"),
    ({"requests": 2}, 3, "only 20 requests")])
def test_the_exit_code_is_the_verdict(server: Clew, is_canary: bool, version: dict[str, int], code: int,
                                      reason: str) -> None:
    send_versions(server, is_canary, **version)
    assert reason in check(server, "--version=2", code=code)


def test_nothing_passes_without_evidence(server: Clew) -> None:
    assert "no requests of version 2" in check(server, "--version=2", code=3)
    send_versions(server, is_canary=True)
    check(server, "--version=2", "--against=1", code=0)
    assert "0 has no requests" in check(server, "--version=2", "--against=0", code=3)
    check(server, "--version=2", "--environment=staging", code=3)
    check(server, "--version=2", "--requests-min=1000", code=3)
    check(server, code=2)
    assert "passed" in Assistant(server, server.headers, prefix="").text(
        "changes", {"service": "api", "version": "2"}, is_error=False)
