"""Valid and invalid TraceQL queries, listed and generated."""

import itertools
import pathlib

TABLES = pathlib.Path(__file__).parents[4] / "libs/base/traceql" / "tests" / "language"
# Fields with the type that is known of their values beforehand; None for attributes.
FIELDS = {
    "name": "string", "span:name": "string", "statusMessage": "string", "rootName": "string",
    "trace:rootService": "string", "trace:id": "string", "span:id": "string", "span:parentID": "string",
    "event:name": "string", "link:traceID": "string", "instrumentation:version": "string",
    "duration": "number", "span:duration": "number", "traceDuration": "number",
    "event:timeSinceStart": "number", "span:childCount": "number", "nestedSetLeft": "number",
    "nestedSetParent": "number", "status": "status", "span:status": "status", "kind": "kind",
    ".a": None, "span.a": None, "resource.a": None, "event.a": None, "link.a": None,
    "instrumentation.a": None, "parent.a": None, "parent.span.a": None, 'span."a b"': None,
}
LITERALS = {
    "1": "number", "-1.5": "number", "10ms": "number", '"x"': "string", "`x`": "string",
    "true": "bool", "ok": "status", "server": "kind", "nil": "nil",
}
COMPARISONS = ["=", "!=", "<", ">="]


def is_typed(field, operator, literal):
    """Whether a field may be compared with a literal."""
    wanted, given = FIELDS[field], LITERALS[literal]
    ordering = operator in ("<", ">=")
    if given == "nil":
        return not ordering and (operator == "!=" or wanted is None)
    if ordering and (given in ("bool", "status", "kind") or wanted in ("status", "kind")):
        return False
    return wanted is None or wanted == given


def generated():
    """Query text and whether it is one."""
    for field, operator, literal in itertools.product(FIELDS, COMPARISONS, LITERALS):
        yield f"{{ {field} {operator} {literal} }}", is_typed(field, operator, literal)
    for field, operator in itertools.product(FIELDS, ["=~", "!~"]):
        yield f"{{ {field} {operator} `x.*` }}", FIELDS[field] in (None, "string")
    for field in FIELDS:
        yield f"{{ {field} }}", FIELDS[field] is None
        yield f"{{ !{field} }}", FIELDS[field] is None
        yield f"{{ {field} + 1 > 2 }}", FIELDS[field] in (None, "number")
        yield f"{{ }} | by({field})", True
        yield f"{{ }} | select({field})", True
        yield f"{{ }} | avg({field}) > 1", FIELDS[field] in (None, "number")


def listed(name):
    lines = (TABLES / name).read_text().splitlines()
    return [line for line in lines if line and not line.startswith("#")]


def verdict(server, text):
    """Whether the server takes the text for a query that can be run or is one of metrics."""
    answer = server.get("/api/search", q=text, limit=1)
    if answer.status == 200:
        return True
    assert answer.status == 400, (text, answer)
    if "use /api/metrics/query_range" in answer.text:
        return True
    assert answer.text.startswith("invalid TraceQL query: parse error at line "), (text, answer)
    return False
