"""Ranks and distinct counts over more groups than a query may have series, compared with a plain count."""

import collections
import dataclasses
import math
import random
import re
import time

import pytest
from opentelemetry.proto.common.v1 import common_pb2

from cluster import Cluster, ClusterLedger, wait_until
from ledger import SECOND, Ledger, attribute, request, span
from matrix import with_sample

STEP, STEPS = 60, 5
START = (int(time.time()) // STEP - 10) * STEP
END = START + STEP * STEPS
USER, TIER = "span.user.id", "span.tier"
# The smallest budget there is. The groups of all users only fit into their share of it if they are compressed.
TIGHT = ("read_memory_max=32MiB", "querier.query.series_max=100")


@dataclasses.dataclass
class Visit:
    """One span."""

    trace: bytes
    id: bytes
    step: int
    user: str | None
    tier: int
    size: int
    weight: int
    failed: bool

    def message(self):
        start = (START + self.step * STEP + 1) * SECOND
        user = {"user__id": self.user} if self.user else {}
        built = span(self.trace, self.id, start=start, status=2 * self.failed, tier=self.tier, size=self.size, **user)
        built.trace_state = {1: "", 4: "ot=th:c"}[self.weight]
        return built

    def group(self, by):
        return tuple(str({USER: self.user or "nil", TIER: self.tier}[field]) for field in by)


def visits(count):
    """Most users come once or twice, so that their IDs are not in the index. Some come often."""
    rng = random.Random(count)
    traces = [rng.randbytes(16) for _ in range(count // 8)]
    for _ in range(count):
        number = rng.randrange(40) if rng.random() < 0.05 else rng.randrange(2 * count)
        user = None if rng.random() < 0.02 else f"user-{number}" + "x" * 300 * (number % 97 == 3)
        yield Visit(rng.choice(traces), rng.randbytes(8), rng.randrange(STEPS), user, rng.randrange(3),
                    rng.randrange(1, 100), rng.choice([1, 1, 1, 4]), rng.random() < 0.3)


def send_in_thirds(send, flush, all_visits):
    """Nearly all traces are split over two flushes and the heads, and a few spans come twice."""
    thirds = [all_visits[0::3], all_visits[1::3], all_visits[2::3] + all_visits[:9]]
    for number, third in enumerate(thirds):
        for at in range(0, len(third), 2_000):
            send(request([visit.message() for visit in third[at:at + 2_000]]))
        if number < 2:
            flush()


@pytest.fixture(scope="module")
def filled(clew_of_module):
    server, all_visits = clew_of_module(*TIGHT), list(visits(36_000))
    ledger = Ledger(server)
    send_in_thirds(lambda message: wait_until(lambda: ledger.send(message, timeout=60), "an acknowledgement"),
                   server.flush, all_visits)
    return server, all_visits


def get(server, path, query, **more):
    def complete():
        answer = server.get(path, q=query, start=START, end=END, timeout=300, **more)
        assert answer.status == 200, answer
        return answer.json().get("status") != "PARTIAL" and answer.json()

    return wait_until(complete, "a complete response")


def labels(series):
    return tuple(str(next(iter(label["value"].values()))) for label in series["labels"] if label["key"] != "p")


def instant(server, query):
    return {labels(each): each.get("value", 0) for each in get(server, "/api/metrics/query", query).get("series", [])}


def by_step(body):
    steps = [{} for _ in range(STEPS)]
    for each in body["series"]:
        for sample in each["samples"]:
            step = (int(sample["timestampMs"]) // 1000 - START) // STEP - 1
            if step >= 0:
                steps[step][labels(each)] = sample.get("value", 0)
    return steps


def passes(body):
    found = re.search(r"(\d+) passes", str(body["explain"]))
    return int(found[1]) if found else 1


def sizes(all_visits, by=(USER,)):
    """The sizes in each group, repeated according to their weights."""
    groups = collections.defaultdict(list)
    for visit in all_visits:
        groups[visit.group(by)] += [visit.size] * visit.weight
    return groups


def ranked(groups, function, limit, top=True):
    values = {group: function(each) for group, each in groups.items()}
    return dict(sorted(values.items(), key=lambda pair: (-pair[1] if top else pair[1], pair[0]))[:limit])


RANKINGS = [
    ("count_over_time()", len, "topk"),
    ("count_over_time()", len, "bottomk"),
    ("rate()", lambda each: len(each) / (END - START), "topk"),
    ("sum_over_time(span.size)", sum, "topk"),
    ("min_over_time(span.size)", min, "bottomk"),
    ("max_over_time(span.size)", max, "topk"),
    ("avg_over_time(span.size)", lambda each: sum(each) / len(each), "bottomk"),
    ("quantile_over_time(span.size, .5)", lambda each: sorted(each)[math.ceil(len(each) / 2) - 1], "topk"),
]


@pytest.mark.parametrize("function, plain, stage", with_sample(RANKINGS, RANKINGS[1], RANKINGS[-1]))
def test_ranks_are_exact_and_ties_go_by_labels(filled, function, plain, stage):
    server, all_visits = filled
    expected = ranked(sizes(all_visits), plain, 60, top=stage == "topk")
    assert instant(server, f"{{}} | {function} by ({USER}) | {stage}(60)") == pytest.approx(expected)


def test_each_step_has_its_own_winners_in_one_pass(filled):
    server, all_visits = filled
    query = f"{{ {USER} != nil }} | count_over_time() by ({USER}, {TIER}) | topk(5)"
    body = get(server, "/api/metrics/query_range", query, step=STEP, explain="true")
    of_steps = [[visit for visit in all_visits if visit.user and visit.step == step] for step in range(STEPS)]
    assert by_step(body) == [ranked(sizes(each, (USER, TIER)), len, 5) for each in of_steps]
    assert passes(body) == 1
    wait_until(lambda: server.metric("clew_read_memory_bytes") == 0, "all memory is given back")


def test_distinct_values_are_counted(filled):
    server, all_visits = filled
    users = f"count_over_time() by ({USER})"
    everyone = {visit.user for visit in all_visits} - {None}
    affected = {visit.user for visit in all_visits if visit.failed} - {None}
    assert instant(server, f"{{}} | {users} | count()") == {("count",): len(everyone)}
    assert instant(server, f"{{ name = `none` }} | {users} | count()") == {("count",): 0}
    [share] = instant(server, f"({{ status = error }} | {users} | count()) / ({{}} | {users} | count())").values()
    assert share == pytest.approx(len(affected) / len(everyone))
    rare = sum(len(each) < 3 for each in sizes(all_visits).values())
    assert instant(server, f"{{}} | {users} < 3 | count()") == {("count",): rare}
    body = get(server, "/api/metrics/query_range", f"{{}} | {users} | count()", step=STEP, explain="true")
    of_steps = [{visit.user for visit in all_visits if visit.step == step} - {None} for step in range(STEPS)]
    assert by_step(body) == [{("count",): len(each)} for each in of_steps]
    assert passes(body) == 1


def with_long_names(all_visits):
    """The same visits by users whose names hardly compress."""
    def rename(visit):
        return dataclasses.replace(visit, user=visit.user and random.Random(visit.user).randbytes(400).hex())

    return [rename(visit) for visit in all_visits]


def test_groups_that_do_not_even_fit_compressed_take_several_passes(clew):
    server, all_visits = clew(*TIGHT), with_long_names(visits(9_000))
    ledger = Ledger(server)
    send_in_thirds(lambda message: wait_until(lambda: ledger.send(message, timeout=60), "an acknowledgement"),
                   server.flush, all_visits)
    users = f"{{ {USER} != nil }} | count_over_time() by ({USER})"
    body = get(server, "/api/metrics/query_range", f"{users} | topk(5)", step=STEP, explain="true")
    of_steps = [[visit for visit in all_visits if visit.user and visit.step == step] for step in range(STEPS)]
    assert by_step(body) == [ranked(sizes(each), len, 5) for each in of_steps]
    assert passes(body) > 1
    assert instant(server, f"{users} | count()") == {("count",): len({visit.user for visit in all_visits} - {None})}
    wait_until(lambda: server.metric("clew_read_memory_bytes") == 0, "all memory is given back")


def test_arithmetic_and_comparisons_have_any_number_of_groups(filled):
    server, all_visits = filled
    groups, failed = sizes(all_visits), sizes(visit for visit in all_visits if visit.failed)
    users = f"count_over_time() by ({USER})"
    assert instant(server, f"{{}} | {users} > 30") == {group: len(of) for group, of in groups.items() if len(of) > 30}
    shares = {group: len(each) / len(groups[group]) for group, each in failed.items()}
    found = instant(server, f"(({{ status = error }} | {users}) / ({{}} | {users})) | bottomk(20)")
    assert found == pytest.approx(ranked(shares, float, 20, top=False))
    total = sum(map(len, groups.values()))
    found = instant(server, f"(({{}} | {users}) / ({{}} | count_over_time())) | topk(3)")
    assert found == pytest.approx(ranked(groups, lambda each: len(each) / total, 3))


@pytest.mark.parametrize("stage", ["", "| topk(101)", "> 0"])
def test_the_limit_on_series_applies_to_the_result(filled, stage):
    answer = filled[0].get("/api/metrics/query", q=f"{{}} | rate() by ({USER}) {stage}", start=START, end=END)
    assert answer.status == 400 and "more than 100 series" in answer.text, answer


@pytest.mark.long
def test_queriers_and_shards_agree_on_the_partitions(clew):
    cluster, all_visits = Cluster(clew, settings=[*TIGHT, "metastore.shards=6"]), with_long_names(visits(18_000))
    cluster.wait_healthy()
    send_in_thirds(ClusterLedger(cluster).deliver, cluster.flush, all_visits)
    users = f"{{}} | count_over_time() by ({USER})"
    for node in cluster.nodes[:2]:
        assert instant(node, f"{users} | topk(60)") == ranked(sizes(all_visits), len, 60)
    body = get(cluster.nodes[2], "/api/metrics/query_range", f"{users} | count()", step=STEP, explain="true")
    of_steps = [{visit.user for visit in all_visits if visit.step == step} - {None} for step in range(STEPS)]
    assert by_step(body) == [{("count",): len(each)} for each in of_steps]
    assert passes(body) > 1


def with_events(number, values):
    """A span that has an event for each value. `None` stands for an event without the attribute."""
    built = span(number.to_bytes(16, "big"), b"12345678", start=(START + 1) * SECOND)
    for at, value in enumerate(values):
        event = built.events.add(name=f"event-{at}", time_unix_nano=built.start_time_unix_nano)
        event.attributes.extend([] if value is None else [attribute("cause", value)])
    return built


def test_events_and_rare_values_are_grouped_without_decoding(clew):
    server, rng = clew(), random.Random(1)
    choices = [None, "timeout", "refused", "y" * 300, 7, 2.5, True]
    causes = [[rng.choice([*choices, f"unique-{rng.random()}"]) for _ in range(rng.randrange(4))] for _ in range(9_000)]
    spans = [with_events(number, values) for number, values in enumerate(causes, 1)]
    for number, each in enumerate(spans):
        each.attributes.append(attribute("order", f"order-{number // 2}"))
    assert Ledger(server).send(request(spans), timeout=60)
    first = [next((value for value in values if value is not None), "nil") for values in causes]
    for flushed in (False, True):
        if flushed:
            server.flush()
        for field, expected in [("event.cause", first), ("span.order", [f"order-{at // 2}" for at in range(9_000)])]:
            body = get(server, "/api/metrics/query", f"{{}} | count_over_time() by ({field})")
            found = {labels(each)[0]: each["value"] for each in body["series"]}
            assert found == collections.Counter(map(str, expected))
            assert not int(body["metrics"].get("inspectedTraces", 0)), field
        named = sum(bool(values) for values in causes)
        assert instant(server, "{} | count_over_time() by (event:name)") == {
            ("event-0",): named, ("nil",): len(causes) - named}
        # The event that the filter matched decides.
        second = [values[1] if values[1] is not None else value
                  for values, value in zip(causes, first, strict=True) if len(values) > 1]
        found = instant(server, "{ event:name = `event-1` } | count_over_time() by (event.cause)")
        assert found == collections.Counter((str(value),) for value in second)


def test_the_first_value_counts_if_an_attribute_is_repeated_or_empty(server):
    twice = with_events(1, ["first"])
    twice.attributes.extend([attribute("size", 5), attribute("size", 70)])
    twice.events[0].attributes.append(attribute("cause", "second"))
    empty = with_events(2, [None, "later"])
    empty.events[0].attributes.append(common_pb2.KeyValue(key="cause", value=common_pb2.AnyValue()))
    assert Ledger(server).send(request([twice, empty]))
    for flushed in (False, True):
        if flushed:
            server.flush()
        assert instant(server, "{} | sum_over_time(span.size)") == {("sum_over_time",): 5}
        assert instant(server, "{} | count_over_time() by (event.cause)") == {("first",): 1, ("later",): 1}
