"""What Clew has to say about the real shop (loadtest/shop), whether that is recorded or running."""

import collections
import pathlib
import sys

SHOP = pathlib.Path(__file__).parents[4] / "loadtest/shop"
sys.path.append(str(SHOP))

# The nodes of the map, by their names in the ledger: kind, namespace and name.
NODES = {
    "traefik": ("service", "", "traefik"),
    **{name: ("service", "shop", name) for name in ("frontend", "catalog", "inventory", "orders", "mailer")},
    "payments": ("service", "billing", "payments"),
    "products": ("database", "", "products"),
    "sales": ("database", "", "sales"),
    "sessions": ("database", "", "127.0.8.11"),
    "cache": ("database", "", "127.0.8.12"),
    "order-events": ("queue", "", "order-events"),
    "provider": ("host", "", "127.0.8.7"),
}

Bug = collections.namedtuple("Bug", "service log_message exception_type phrase")
BUGS = {
    "node": Bug("frontend", "Could not serve the page", "TypeError", "reading 'address'"),
    "java": Bug("orders", "Could not handle the order request", "java.lang.NullPointerException",
                "Cannot invoke"),
    "python": Bug("payments", "Could not charge the card", "TypeError", "unsupported operand"),
}


def component(node):
    key = (node["kind"], node.get("namespace", ""), node["name"])
    assert key in NODES.values() and node["environment"] == "production", node
    return next(name for name in NODES if NODES[name] == key)


def counts(item):
    return [item["requests"], item["failures"]]


def map_counts(server, window):
    """The requests of services and the calls of edges, in the form of the ledger."""
    graph = server.get_json("/api/service-graph", **window)
    requests = {component(node): counts(node) for node in graph["nodes"] if node["kind"] == "service"}
    calls = {f"{component(edge['from'])} -> {component(edge['to'])}": counts(edge) for edge in graph["edges"]}
    assert len(calls) == len(graph["edges"])
    connected = {end for key in calls for end in key.split(" -> ")}
    assert sorted(map(component, graph["nodes"])) == sorted(connected | requests.keys()), graph["nodes"]
    # A server that is down is on the map, without requests of its own.
    return {name: each for name, each in requests.items() if each[0]}, calls


def own_failures(ledger, service):
    """Holds while each failed call fails one request."""
    passed_on = sum(failed for key, (_, failed) in ledger.calls.items() if key.startswith(f"{service} -> "))
    return ledger.requests[service][1] - passed_on


def strings(item):
    return {each.key: each.value.string_value for each in item.attributes}


def events_of(server, trace_id, service):
    resources, _ = server.trace(trace_id)
    return [(span, strings(event)) for each in resources if strings(each.resource)["service.name"] == service
            for scope in each.scope_spans for span in scope.spans for event in span.events]


def assert_logged_exception(server, window, ledger, bug):
    """It is found by a phrase, is on its span, and names its error group."""
    failures = own_failures(ledger, bug.service)
    assert failures > 0
    logged = server.found_ids(f'{{ "{bug.log_message}" }}', limit=500, **window)
    assert len(logged) == ledger.requests[bug.service][1]
    found = server.found_ids(f'{{ "{bug.phrase}" }}', limit=500, **window)
    assert len(found) == failures

    events = [event for _, event in events_of(server, found[0], bug.service)]
    (event,) = [each for each in events if each.get("message") == bug.log_message]
    assert "log.unmatched_span_id" not in event
    assert event["exception.type"] == bug.exception_type and bug.phrase in event["exception.stacktrace"]

    groups = server.get_json("/api/errors", service=bug.service, **window)["groups"]
    named = [(each["exception_type"], each["count"]) for each in groups if bug.phrase in each["example_message"]]
    assert named == [(bug.exception_type, failures)], groups
