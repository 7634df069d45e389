"""IDs are found as people type them, however old they are, and commands answer in a readable way."""

import time
from collections.abc import Callable

import pytest

from harness import Clew, assert_ok, run_checked
from ledger import Ledger, attribute, request, span
from search_box import translate

SECOND, DAY = 10**9, 86_400
NOW = int(time.time())
WEEKS = {"start": NOW - 21 * DAY, "end": NOW}
RECENT = {"start": NOW - 600, "end": NOW}
UUID, BIG = "0b5f1c9e-7d2a-4e61-9c3b-5a8f2e4d6c10", 1_790_000_000_000_000_123
TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"

# The attributes of the one span of each old trace, by its number.
OLD = {
    1: {"order.id": 48213}, 2: {"user.email": "ann@example.org"}, 3: {"parcel": 2026118473},
    4: {"note": "sent INV-20931"}, 5: {"url.path": "/orders/73519"}, 6: {"request.id": UUID},
    7: {"url.full": "https://shop.test/?to=bo%2Bx%40example.org"}, 8: {"message.id": BIG}, 9: {"message.id": BIG - 1},
    10: {"{OriginalFormat}": "paid", "first name": "x"}, 11: {"a": 1, "b": 1}, 12: {"c": 1, "d": 1}, 13: {"a": 1},
}
SEARCHES = {
    "order.id=48213": {1}, "order.id:48213": {1}, "48213": {1}, "user.email:ann@example.org": {2},
    "ann@example.org": {2}, "2026118473": {3}, "INV-20931": {4}, "/orders/73519": {5},
    f"request.id={UUID.upper()}": {6}, "bo+x@example.org": {7}, "order.id=48213 OR duration>1h": {1},
    f"message.id={BIG}": {8}, f"message.id:{BIG}": {8}, f"message.id IN ({BIG}, 1)": {8}, f"{BIG}": {8},

    '"{OriginalFormat}" = "paid"': {10}, '"first name" = "x"': {10}, "`first name` = 'x'": {10},
    "a=1 AND b=1 OR c=1 AND d=1": {11, 12},
    f"spanId={SPAN}": {int(TRACE, 16)}, f"SpanId:{SPAN}": {int(TRACE, 16)}, SPAN: {int(TRACE, 16)},
    f"traceparent=00-{TRACE}-{SPAN}-01": {int(TRACE, 16)}, f"00-{TRACE}-{SPAN}-01": {int(TRACE, 16)},
}


@pytest.fixture(scope="module", params=["head", "block"])
def stored(clew_of_module: Callable[..., Clew], request: pytest.FixtureRequest) -> Clew:
    server = clew_of_module()
    send_all(server)
    if request.param == "block":
        server.flush()
    return server


def send_all(server: Clew) -> None:
    old, recent = (NOW - 20 * DAY) * SECOND, (NOW - 300) * SECOND
    spans = [span(bytes.fromhex(TRACE), bytes.fromhex(SPAN), name="pay", start=old)]
    for number, values in OLD.items():
        spans.append(span(number.to_bytes(16), b"root-001", start=old))
        spans[-1].attributes.extend(attribute(key, value) for key, value in values.items())
    spans += [
        span(b"n" * 16, b"root-001", start=recent, status=2, http__request__method="GET", code__new=200, cost=0.1),
        span(b"n" * 16, b"child-01", b"root-001", start=recent, http__method="GET", code__old="200", cost=0.2),
    ]
    assert Ledger(server).send(request(spans))


def command(server: Clew, *arguments: str, code: int = 0) -> str:
    done = run_checked(*arguments, "--url", server.url, code=code)
    return done.stdout + done.stderr


def test_an_id_is_found_with_and_without_a_range(stored: Clew) -> None:
    for text, expected in SEARCHES.items():
        for period in (WEEKS, {}):
            answer = stored.get("/api/search", q=translate(stored, text), **period)
            assert_ok(answer, text)
            assert {int(trace["traceID"], 16) for trace in answer.json()["traces"]} == expected, (text, period)
            assert "status" not in answer.json(), text
    assert stored.found_ids(translate(stored, f"message.id>{BIG - 1}")) == [f"{8:032x}"]


def test_a_common_condition_keeps_the_limit_on_the_range(stored: Clew) -> None:
    for text in ("timeout", "service=shop OR error=true", "-INV-20931"):
        assert "exceeds 7d" in stored.get("/api/search", q=translate(stored, text), **WEEKS).text, text


def test_a_header_names_its_trace_on_the_command_line(stored: Clew) -> None:
    for text in (f"00-{TRACE}-{SPAN}-01", f"traceparent: 00-{TRACE}-{SPAN}-01", f"{TRACE}:{SPAN}:0:1"):
        assert "shop: pay" in command(stored, "trace", text)
        assert TRACE in command(stored, "search", text, "--since", "21d")


def test_the_server_says_which_trace_a_text_names(stored: Clew) -> None:
    def named(text: str) -> dict | None:
        return stored.get("/api/search/translate", q=text).json().get("trace")

    assert named(f"trace_id={TRACE} span_id={SPAN}") == {"traceId": TRACE, "spanId": SPAN, "isCertain": True}
    assert [named(text) for text in ("1000000001", f"upstream.trace_id={TRACE}", f"-trace_id={TRACE}")] == [None] * 3


def test_attributes_that_stand_in_for_each_other_make_one_group(stored: Clew) -> None:
    query = "{} | count_over_time() by (span.code.new || span.code.old)"
    [series] = stored.get("/api/metrics/query", q=query, **RECENT).json()["series"]
    assert (series["labels"][0]["value"], series["value"]) == ({"intValue": "200"}, 2)
    for fields, value in [("span.http.request.method || span.http.method", {"stringValue": "GET"}),
                          ("span.code.new || span.code.old", {"intValue": "200"})]:
        [trace] = stored.search(f"{{}} | by({fields})", **RECENT)["traces"]
        assert [(each["attributes"][0]["value"], each["matched"]) for each in trace["spanSets"]] == [(value, 2)]


@pytest.mark.parametrize("name", [["diagnose", "--query"], ["errors", "--query"], ["explain"], ["export"]],
                         ids=lambda name: name[0])
def test_commands_take_the_syntax_of_a_search(stored: Clew, name: list[str]) -> None:
    command(stored, *name, "service=shop error=true")
    assert "needs a condition" in command(stored, *name, "service=shop OR", code=2)


def test_an_invalid_query_of_a_report_has_the_exit_code_of_a_search(stored: Clew) -> None:
    assert "parse error" in command(stored, "diagnose", "--query", "{ nme = 1 }", code=2)


def test_what_a_metrics_function_does_not_take_gets_a_hint(stored: Clew) -> None:
    for query, hint in [("{} | sum_over_time(span.a + span.b)", "Calculate with its results"),
                        ('{} | rate() by (span.a = "x")', "Put a condition into the filter")]:
        assert hint in command(stored, "metrics", query, code=2)


def test_metrics_are_readable(stored: Clew) -> None:
    period = [f"--{name}={at}" for name, at in RECENT.items()]
    assert command(stored, "metrics", "{} | sum_over_time(span.cost)", *period).split()[-1] == "0.3"
    header, *rows = map(str.split, command(stored, "metrics", "{} | compare({ status = error })", *period).splitlines())
    assert header == ["ATTRIBUTE", "VALUE", "SELECTION", "BASELINE"]
    assert rows.index(["span.code.new", "200", "1", "(100.0", "%)", "-"]) < rows.index(
        ["span.code.old", '"200"', "-", "1", "(100.0", "%)"])
