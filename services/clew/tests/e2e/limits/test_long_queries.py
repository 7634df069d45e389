"""The memory for a query grows with its length, and no faster."""

import pytest

from ledger import Ledger, request, span


def chain(term, operator, count=2_000):
    return operator.join(term.format(number) for number in range(count))


def nested(inner, levels=40):
    for level in range(levels):
        inner = f'({inner}||.b="{level}")&&.c!="{level}"'
    return inner


FILTERS = {
    "unequal": chain('.a!="{}"', "&&"),
    "absent": chain(".a{}=nil", "&&"),
    "negated": chain("!(.a={})", "&&", 1_500),
    "not matching": chain('.a!~"{}.+"', "&&", 60) + "&&" + chain('.a!="{}"', "&&"),
    "alternatives": chain('(.a!="{}"&&.b=1)', "||", 1_000),
    "of any span": chain('any.a!="{}"', "&&", 1_000),
    "of the parent": chain('parent.a!="{}"', "&&", 1_000),
    "nested": nested(chain('.a!="{}"', "&&", 1_500)),
}


@pytest.mark.parametrize("shape", FILTERS)
def test_a_long_list_of_negations_takes_little_memory(clew, shape):
    # A search that is short of time returns what it has, and these take long on a busy machine.
    server = clew("read_memory_max=256MiB", "querier.query_timeout=5m")
    spans = [span(b"t" * 16, bytes([number]) * 8, bytes([number - 1]) * 8, a="x", b=1, c="y")
             for number in range(1, 11)]
    assert Ledger(server).send(request(spans))
    server.flush()
    before = server.peak_bytes()
    response = server.search(f"{{{FILTERS[shape]}}}", timeout=300)
    assert "status" not in response, response
    assert [trace["traceID"] for trace in response["traces"]] == [(b"t" * 16).hex()]
    assert server.peak_bytes() - before < 100 << 20
