"""What is rare shows in samples and in comparisons, wherever its spans are stored."""

import itertools
import time

import pytest

from ledger import SECOND, Ledger, request, span

ROOT = b"root-001"


def labels(series):
    return {label["key"]: next(iter(label["value"].values()), None) for label in series["labels"]}


def totals(server, query, **parameters):
    now = int(time.time())
    response = server.get("/api/metrics/query", q=query, **{"start": now - 900, "end": now + 60, **parameters})
    assert response.status == 200, response
    return [(labels(series), series.get("value", 0)) for series in response.json()["series"]]


@pytest.mark.parametrize(("hint", "parameters"), [(" with(sample=true)", {}), ("", {"estimate": "true"})])
def test_a_sample_grows_until_it_has_the_rare_matches(clew, hint, parameters):
    server = clew("querier.estimate_above_spans=10", "metastore.shards=1", "compactor.poll_interval=1h")
    start, ids = int(time.time()) - 600, itertools.count(1)
    for block in range(30):
        failed = {4: 3, 17: 1, 25: 2}.get(block, 0)
        spans = [span(next(ids).to_bytes(16, "big"), ROOT, start=(start + 1 + at % 20) * SECOND - 1,
                      outcome="bad" if at < failed else "good") for at in range(40)]
        assert Ledger(server).send(request(spans))
        server.flush()
    window = {"start": start, "end": start + 20, **parameters}
    assert totals(server, '{ span.outcome = "bad" } | count_over_time()' + hint, **window)[0][1] == 6
    [(_, longest)] = totals(server, '{ span.outcome = "bad" } | quantile_over_time(duration, .5)' + hint, **window)
    assert longest == pytest.approx(0.001, rel=0.02)
    compared = totals(server, '{} | compare({ span.outcome = "bad" })' + hint, **window)
    assert ({"__meta_type": "selection", "span.outcome": "bad"}, 6) in compared
    common = server.get("/api/metrics/query", q='{ span.outcome = "good" } | count_over_time()' + hint, **window)
    assert "X-Clew-Partial" in common.headers or common.json()["estimated"], "common matches are still sampled"


def test_a_comparison_has_the_top_value_although_the_index_lacks_it(server):
    good = [span((number + 1).to_bytes(16, "big"), ROOT, user=f"user-{number}") for number in range(3_000)]
    failed = [span(b"m" * 16, (number + 1).to_bytes(8, "big"), status=2, user="mallory") for number in range(40)]
    assert Ledger(server).send(request(good + failed))
    for _ in ("in the head", "in a block"):
        compared = totals(server, "{} | compare({ status = error })")
        of_users = [(labels, value) for labels, value in compared if "span.user" in labels]
        assert ({"__meta_type": "selection", "span.user": "mallory"}, 40) in of_users
        kinds = {labels.get("__meta_type") or labels["__meta_error"]: value for labels, value in of_users}
        assert (kinds["selection_total"], kinds["baseline_total"]) == (40, 3_000)
        assert "__too_many_values__" in kinds
        server.flush()


def test_a_comparison_has_long_texts_or_marks_their_attribute(server):
    statement, prompt = "SELECT " + "column, " * 100, "words " * 1_000
    spans = [span((number + 1).to_bytes(16, "big"), ROOT, status=2, sql=statement, prompt=prompt)
             for number in range(9)]
    assert Ledger(server).send(request(spans))
    for _ in ("in the head", "in a block"):
        compared = totals(server, "{} | compare({ status = error })")
        assert ({"__meta_type": "selection", "span.sql": statement}, 9) in compared
        marked = {name for labels, _ in compared if "__meta_error" in labels for name in labels}
        assert marked == {"__meta_error", "span.prompt"}
        server.flush()


def test_a_comparison_shows_fewer_values_to_stay_within_the_limit_on_series(clew):
    server = clew("querier.query.series_max=100")
    spans = [span((number + 1).to_bytes(16, "big"), ROOT, status=2 * (number % 2), a=number, b=number, c=number)
             for number in range(200)]
    assert Ledger(server).send(request(spans))
    compared = totals(server, "{} | compare({ status = error }, 100)")
    assert 90 <= len(compared) <= 100
    assert sum("__meta_error" in labels for labels, _ in compared) == 3


def test_both_zeros_are_one_group_with_one_label(server):
    spans = [span(b"z" * 16, bytes([at + 1]) * 8, level=level) for at, level in enumerate([-0.0, 0.0])]
    assert Ledger(server).send(request(spans))
    # A condition on links needs decoded spans, which keep the sign.
    for _, decoded in itertools.product(("in the head", "in a block"), ("", "link.none = 1 || span.level < 1")):
        [(group, count)] = totals(server, f"{{ {decoded} }} | count_over_time() by (span.level)")
        assert (str(float(group["span.level"])), count) == ("0.0", 2)
        [trace] = server.search(f"{{ {decoded} }} | by(span.level)")["traces"]
        assert [each["matched"] for each in trace["spanSets"]] == [2]
        if decoded:
            server.flush()
