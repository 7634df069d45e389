"""An agent that calls language models through a proxy."""

from typing import Any

from ledger import CLIENT, INTERNAL
from map_traces import Traces


def usage(input_tokens: int, output_tokens: int, model: str = "small", **more: Any) -> dict[str, Any]:
    return {"gen_ai.operation.name": "chat", "gen_ai.request.model": model,
            "gen_ai.usage.input_tokens": input_tokens, "gen_ai.usage.output_tokens": output_tokens, **more}


def add_conversation(traces: Traces, ago: int, version: str, prompt: int, customer: str = "acme") -> Any:
    """Two calls, which the agent sums up and the proxy reports again. Only the first has a cost."""
    own = {"version": version}
    root = traces.add("agent", ago=ago, customer__id=customer, **own)
    run = traces.add("agent", root, kind=INTERNAL, **own,
                     **usage(2 * prompt, 30) | {"gen_ai.operation.name": "invoke_agent"})
    for model, output, cost in (("small", 10, {"litellm.cost.total": prompt / 1e5}), ("large", 20, {})):
        chat = traces.add("agent", run, kind=CLIENT, **own, **usage(prompt, output, model))
        served = traces.add("proxy", chat)
        traces.add("proxy", served, kind=CLIENT, **usage(prompt, output, model, **cost))
    return root


def send_release(traces: Traces, prompts: dict[str, int]) -> Any:
    """Each version runs for a quarter of an hour, and the last one until now. Returns the last root."""
    for at, (version, prompt) in enumerate(reversed(prompts.items())):
        for number in range(60):
            add_conversation(traces, 15 * at + 1 + number % 15, version, prompt, ("acme", "globex")[number % 2])
    root = add_conversation(traces, 1, *list(prompts.items())[-1])
    traces.send()
    return root
