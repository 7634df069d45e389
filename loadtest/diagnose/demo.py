#!/usr/bin/env python3
"""Loads an hour of traces of a web shop into Clew, with a release, a past incident and three open ones."""

from __future__ import annotations

import argparse
import itertools
import json
import random
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

import otlp
from faults import NEW_VERSION, NULL_POINTER, Effect, Fault
from simulation import MINUTE, Simulation
from topology import AUTH, LIST_ORDERS, Call, Endpoint, ExternalCall, Operation, Work, build_shop

DEFAULT_URL = "http://localhost:3200"
INCIDENTS = 4
WAIT_SECONDS = 90

MODEL = "chat-large-2"
INSTRUCTIONS = "You are the assistant of a web shop. Answer briefly, and only from the orders that you look up."
CONVERSATIONS = [
    ("Where is my order {order}?", "Order {order} left our warehouse yesterday, and should arrive on Thursday."),
    ("The kettle in order {order} leaks. Can I return it?",
     "I am sorry about that. You can return it within 30 days:\n\n1. Open order {order}.\n2. Choose **Return**.\n"
     "3. Print the label.\n\nWe refund the price once the parcel arrives."),
    ("Kann ich die Lieferadresse für {order} noch ändern?", "Ja, Bestellung {order} wurde noch nicht versandt."),
]


def describe_chat(rng: random.Random) -> otlp.Attributes:
    order = f"A-{rng.randrange(10_000, 99_999)}"
    question, answer = (text.format(order=order) for text in rng.choice(CONVERSATIONS))
    call_id = f"call_{rng.getrandbits(48):012x}"
    messages = [
        {"role": "system", "parts": [{"type": "text", "content": INSTRUCTIONS}]},
        {"role": "user", "parts": [{"type": "text", "content": question}]},
        {"role": "assistant",
         "parts": [{"type": "tool_call", "id": call_id, "name": "get_order", "arguments": {"order": order}}]},
        {"role": "tool",
         "parts": [{"type": "tool_call_response", "id": call_id, "response": {"order": order, "items": 2}}]},
    ]
    output = [{"role": "assistant", "parts": [{"type": "text", "content": answer}], "finish_reason": "stop"}]
    return {
        "gen_ai.operation.name": "chat",
        "gen_ai.provider.name": "example",
        "gen_ai.request.model": MODEL,
        "gen_ai.request.temperature": 0.2,
        "gen_ai.response.model": MODEL,
        "gen_ai.usage.input_tokens": rng.randrange(280, 420),
        "gen_ai.usage.output_tokens": len(answer) // 4,
        "gen_ai.input.messages": json.dumps(messages, ensure_ascii=False),
        "gen_ai.output.messages": json.dumps(output, ensure_ascii=False),
    }


ASSISTANT = Operation("frontend", "POST /assistant", 4, [
    Call(AUTH),
    Call(Operation("assistant", "POST /v1/answers", 6, [
        Call(LIST_ORDERS),
        Work("build prompt", 3),
        ExternalCall("api.llm.example", "/v1/chat/completions", 600, f"chat {MODEL}", describe_chat),
    ])),
])


def load(otlp_url: str, tenant: str | None, seed: int, end: float) -> int:
    """Returns the number of spans. `end` is in Unix milliseconds."""
    release = end - 18 * MINUTE
    faults = [
        Fault(Effect.SLOW_CALL, "cart", "cartstore", amount=400, onset=end - 40 * MINUTE, until=end - 33 * MINUTE),
        Fault(Effect.RELEASE, "catalog", amount=1, onset=release),
        Fault(Effect.SLOW, "catalog", amount=140, where={"service.version": NEW_VERSION}, onset=release),
        Fault(Effect.FAIL, "payments", probability=0.2, exception=NULL_POINTER, onset=end - 12 * MINUTE),
        Fault(Effect.LAG, "notifications", amount=60_000, onset=end - 9 * MINUTE),
    ]
    start = end - 60 * MINUTE
    production = Simulation([*build_shop(90), Endpoint(ASSISTANT, 2)], faults, f"production/{seed}", start, end)
    staging = Simulation(build_shop(4), [], f"staging/{seed}", start, end, "staging")
    return otlp.send(otlp_url, tenant, itertools.chain(production.generate(), staging.generate()))


def wait_for_incidents(url: str, tenant: str | None) -> list[dict[str, Any]]:
    """Clew goes through loaded history once no more of it arrives. Returns what it has found in time."""
    request = urllib.request.Request(f"{url}/api/incidents?since=1h", headers=otlp.tenant_header(tenant))
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        with urllib.request.urlopen(request, timeout=WAIT_SECONDS) as response:
            found = json.load(response)
        if "warning" in found:
            raise OSError(found["warning"])
        if found["total"] >= INCIDENTS or time.monotonic() > deadline:
            return list(found["incidents"])
        time.sleep(1)


def print_incidents(url: str, tenant: str | None) -> None:
    print("Waiting for Clew to notice:\n", flush=True)
    try:
        lines = [f"{each['state']:6} {each['verdict']}" for each in wait_for_incidents(url, tenant)]
    except (OSError, ValueError) as error:
        lines = [f"cannot list the incidents of {url}: {error}"]
    print(*(f"  {line}\n" for line in lines or ["nothing yet"]), sep="")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--http", default="http://localhost:4318", help="where Clew accepts OTLP over HTTP")
    parser.add_argument("--url", help=f"the API and the web UI; default: {DEFAULT_URL}")
    parser.add_argument("--tenant", help="for a server with `multitenancy_enabled`")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    try:
        spans = load(options.http, options.tenant, options.seed, time.time() * 1000)
    except urllib.error.HTTPError as error:
        sys.exit(f"{error.url} answered {error.code}: {error.read().decode(errors='replace')}")
    except ValueError:
        sys.exit(f"--http must be a URL such as http://localhost:4318, not {options.http}")
    except OSError as error:
        sys.exit(f"cannot send to {options.http}: {error}\nStart Clew with `make run` in another terminal.")
    query = f"?{urllib.parse.urlencode({'tenant': options.tenant})}" if options.tenant else ""
    url = (options.url or DEFAULT_URL).rstrip("/")
    flags = f" --url {url}" if options.url else ""
    flags += f" --tenant {options.tenant}" if options.tenant else ""
    print(f"""Loaded {spans:,} spans: the last hour of a web shop.

  40 minutes ago  the Redis of cart was slow for seven minutes
  18 minutes ago  catalog {NEW_VERSION} was released, and is slow
  12 minutes ago  payments began to throw a new exception
   9 minutes ago  notifications fell behind its queue
""")
    # With only --http, the default URL may be that of another server.
    if options.url or options.http == parser.get_default("http"):
        print_incidents(url, options.tenant)
    print(f"""Open {url}/#/{query}, or run (`make install` provides the command):

  clew incidents{flags}
  clew diagnose{flags}
  clew errors{flags}
  clew changes{flags}""")
    return 0


if __name__ == "__main__":
    sys.exit(main())
