"""Paths into JSON, and the tokens of language models, in a real browser."""

import json
from collections.abc import Callable

from harness import Clew
from llm_traces import send_release
from map_traces import Traces


def test_the_search_box_completes_paths_into_json(server: Clew, use: Callable[..., object]) -> None:
    traces = Traces(server)
    for plan in ("pro", "pro", "pro", "free"):
        traces.add("shop", app__order=json.dumps({"plan": plan, "items": [{"sku": "a"}]}))
    traces.send()
    use("paths", server)


def test_services_releases_and_traces_show_their_tokens(server: Clew, use: Callable[..., object]) -> None:
    root = send_release(Traces(server), {"1": 100, "2": 2_000})
    use("tokens", server, trace=root.trace_id.hex())
