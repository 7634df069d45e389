"""Which queries are TraceQL: some 1,100 verdicts from outside, most of them worked out from the rules
of the language rather than listed."""


import pytest

import traceql_errors
from traceql_cases import GROUPS
from traceql_verdicts import generated, listed, verdict


def check(server, cases):
    wrong = [text for text, valid in cases if verdict(server, text) != valid]
    assert not wrong, f"{len(wrong)} of {len(cases)} are wrong:\n" + "\n".join(wrong[:30])


def test_comparisons_and_stages_are_checked_by_type(server):
    check(server, list(generated()))
    server.assert_alive()


def test_listed_queries_get_the_listed_verdict(server):
    check(server, [(text, True) for text in listed("accepted.traceql")])
    refused = [line.rsplit("  ##  ", 1) for line in listed("refused.traceql")]
    for text, rest in refused:
        answer = server.get("/api/search", q=text, limit=1)
        column, _, reason = rest.partition(" ")
        assert answer.status == 400, (text, answer)
        assert f"line 1, col {column}: " in answer.text and reason in answer.text, (text, answer)


def test_there_are_as_many_verdicts_as_promised():
    tables = [traceql_errors.MALFORMED, traceql_errors.ILL_TYPED, traceql_errors.REFUSED]
    cases = [row for rows in GROUPS.values() for row in rows]
    count = len(list(generated())) + len(listed("accepted.traceql")) + len(listed("refused.traceql"))
    assert count + sum(map(len, tables)) + len(cases) >= 1_100


@pytest.mark.parametrize("operator", [
    form + relation for form in ("", "!", "&") for relation in (">>", "<<", ">", "<", "~")] + ["&&", "||"])
def test_operators_stand_between_spansets_only(server, operator):
    for text, valid in [
        (f"{{ .a }} {operator} {{ .b }}", True),
        (f"({{ .a }}) {operator} ({{ .b }})", True),
        (f"({{ .a }} | count() > 1) {operator} {{ .b }}", True),
        (f"{{ .a }}{operator}{{ .b }}", True),
        (f"{{ .a }} {operator}", False),
        (f"{operator} {{ .a }}", False),
        (f"{{ .a }} {operator} 1", False),
        (f"{{ .a }} {operator} count() > 1", False),
        (f"{{ .a }} {operator} by(name)", False),
    ]:
        assert verdict(server, text) == valid, text
