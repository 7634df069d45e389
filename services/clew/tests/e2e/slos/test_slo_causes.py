"""How an SLO is doing, on the command line."""

import json
import time

from harness import Clew, http, run_checked
from ledger import MINUTE, Ledger
from slos import ERROR, requests


def set_slo(server: Clew, name: str, **fields: object) -> None:
    body = json.dumps({"target": 99, **fields}).encode()
    response = http("PUT", f"{server.url}/api/slos/{name}", body, server.headers)
    assert response.status == 200, response


def test_the_list_has_the_worst_first_and_silence_is_not_fine(server: Clew) -> None:
    ledger = Ledger(server)
    minutes_ago = {"healthy": [1], "stopped": range(15, 25), "gone": [5 * 1_440], "paused": [90], "unused": []}
    for service, minutes in minutes_ago.items():
        for minute in minutes:
            requests(ledger, 2, service, start=time.time_ns() - minute * MINUTE)
    requests(ledger, 100, "broken", status=ERROR)
    for service in [*minutes_ago, "broken"]:
        set_slo(server, service, service=service)

    def slo(*words: str, code: int = 0) -> str:
        done = run_checked("slo", *words, "--url", server.url, "--tenant", server.headers["x-scope-orgid"], code=code)
        return done.stdout + done.stderr

    assert [" ".join(line.split()) for line in slo("list").splitlines()[1:7]] == [
        "broken broken burns fast used up 100.0 0 % 99 % 30d",
        "gone gone silent 100.0 % - 100 % 99 % 30d",
        "stopped stopped silent 100.0 % 0.0 100 % 99 % 30d",
        "unused unused no requests - - - 99 % 30d",
        "paused paused idle 100.0 % - 100 % 99 % 30d",
        "healthy healthy fine 100.0 % 0.0 100 % 99 % 30d",
    ]
    assert [each["health"] for each in json.loads(slo("list", "--json", "--service", "gone"))["slos"]] == ["silent"]
    assert "there was no request since" in slo("check", "gone", code=3)
    assert "the error budget is used up 100.0 times over" in slo("check", "broken", code=1)
