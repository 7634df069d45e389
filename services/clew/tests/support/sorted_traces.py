"""Random traces in several blocks, and their order by a plain sort."""

import dataclasses
import random
import time

from harness import assert_ok
from ledger import SECOND, request, span


@dataclasses.dataclass
class SentTrace:
    id: str
    spans: list

    @property
    def numbers(self):
        return [each.attributes[0].value.int_value for each in self.spans]

    @property
    def start(self):
        return min(each.start_time_unix_nano for each in self.spans)

    @property
    def end(self):
        return max(each.end_time_unix_nano for each in self.spans)

    def value(self, field):
        return {"start": self.start, "duration": self.end - self.start, "spans": len(self.spans)}[field]


def make_traces(count, seed=1):
    """Traces of the last ten minutes. Many are tied, and others differ by a nanosecond."""
    dice, first = random.Random(seed), (int(time.time()) - 600) * SECOND
    traces = []
    for _ in range(count):
        trace_id, start = dice.randbytes(16), first + dice.randrange(40) * 5 * SECOND
        spans = [span(trace_id, (at + 1).to_bytes(8, "big"), parent=(1).to_bytes(8, "big") if at else b"",
                      start=start + dice.randrange(3) * SECOND,
                      duration=dice.randrange(1, 9) * SECOND + dice.randrange(2), n=dice.randrange(5))
                 for at in range(dice.randrange(1, 8))]
        traces.append(SentTrace(trace_id.hex(), spans))
    return traces


def scatter(traces, parts=4, seed=2):
    """Lists of spans. Half of the traces are split among them, and some spans are sent again."""
    dice, lists = random.Random(seed), [[] for _ in range(parts)]
    for trace in traces:
        home, is_split = dice.randrange(parts), dice.random() < 0.5
        for each in trace.spans:
            for _ in range(dice.choice([1, 1, 1, 1, 2, 3])):
                lists[dice.randrange(parts) if is_split else home].append(each)
    return lists


def store(traces, send, flush):
    """Leaves the last part in the heads."""
    for at, spans in enumerate(scatter(traces)):
        if at:
            flush()
        assert send(request(spans))


def plain_sort(traces, field, order):
    sign = 1 if order == "asc" else -1
    return [trace.id for trace in sorted(traces, key=lambda trace: (sign * trace.value(field), trace.id))]


def ids(page):
    return [trace["traceID"].rjust(32, "0") for trace in page["traces"]]


def read_page(server, query, **parameters):
    answer = server.get("/api/search", q=query, **parameters)
    assert_ok(answer, query)
    assert "status" not in answer.json(), answer
    return answer.json()
