"""Sends recordings of the shop to an OTLP endpoint: as they were, or composed into a longer scenario.

Only IDs and the starts of traces change. Durations and lags within a trace, and between linked traces, are real.
"""
# mypy: disable-error-code="import-not-found"

import argparse
import collections
import dataclasses
import functools
import pathlib
import random
import sys
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from opentelemetry.proto.logs.v1.logs_pb2 import LogsData
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData
from recording import RECORDINGS, load_manifest, load_telemetry

sys.path.append(str(pathlib.Path(__file__).parents[1] / "diagnose"))

from otlp import post  # noqa: E402

SECOND = 10**9
BATCH_SPANS = 2000

# A span or a log record, after the ResourceSpans and ScopeSpans (or ResourceLogs and ScopeLogs) that it came in.
ScopedItem = tuple[Any, Any, Any]


@dataclasses.dataclass(frozen=True)
class Phase:
    recording: str
    minutes: float
    # Other recordings, with the share of the traces that each provides.
    mix: Mapping[str, float] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class ReplaySummary:
    # Start and end, in Unix seconds.
    phases: list[tuple[int, int]]
    spans: int


@dataclasses.dataclass
class TraceGroup:
    """Traces that links connect, and that therefore move together. Most groups have one."""

    spans: list[ScopedItem] = dataclasses.field(default_factory=list)
    logs: list[ScopedItem] = dataclasses.field(default_factory=list)

    @functools.cached_property
    def start(self) -> int:
        return min(int(span.start_time_unix_nano) for _, _, span in self.spans)


def scoped_spans(traces: TracesData) -> list[ScopedItem]:
    return [(each, scope, span) for each in traces.resource_spans for scope in each.scope_spans for span in scope.spans]


def scoped_logs(logs: LogsData) -> list[ScopedItem]:
    return [(each, scope, log) for each in logs.resource_logs for scope in each.scope_logs for log in scope.log_records]


def group_traces(traces: TracesData, logs: LogsData) -> list[TraceGroup]:
    """In the order of their starts. Log records without a trace are left out."""
    parents: dict[bytes, bytes] = {}

    def find(trace_id: bytes) -> bytes:
        while parents.get(trace_id, trace_id) != trace_id:
            trace_id = parents[trace_id]
        return trace_id

    spans = scoped_spans(traces)
    for _, _, span in spans:
        for link in span.links:
            parents[find(span.trace_id)] = find(link.trace_id)
    groups: dict[bytes, TraceGroup] = collections.defaultdict(TraceGroup)
    for item in spans:
        groups[find(item[2].trace_id)].spans.append(item)
    for item in scoped_logs(logs):
        if group := groups.get(find(item[2].trace_id)):
            group.logs.append(item)
    return sorted(groups.values(), key=lambda group: group.start)


@functools.cache
def load_groups(name: str, directory: pathlib.Path = RECORDINGS) -> list[TraceGroup]:
    return group_traces(*load_telemetry(name, directory))


class Batch:
    """Copies of spans and log records, with each pair of resource and scope once."""

    def __init__(self) -> None:
        self.traces, self.logs, self.spans = TracesData(), LogsData(), 0
        self._lists: dict[tuple[str, bytes, bytes], Any] = {}

    def add_span(self, item: ScopedItem) -> Any:
        self.spans += 1
        return self._add(item, self.traces.resource_spans, "scope_spans", "spans")

    def add_log(self, item: ScopedItem) -> Any:
        return self._add(item, self.logs.resource_logs, "scope_logs", "log_records")

    def _add(self, item: ScopedItem, resources: Any, scopes_field: str, items_field: str) -> Any:
        resource, scope, message = item
        key = (items_field, resource.resource.SerializeToString(), scope.scope.SerializeToString())
        if key not in self._lists:
            scopes = getattr(resources.add(resource=resource.resource, schema_url=resource.schema_url), scopes_field)
            self._lists[key] = getattr(scopes.add(scope=scope.scope, schema_url=scope.schema_url), items_field)
        copy = self._lists[key].add()
        copy.CopyFrom(message)
        return copy

    def add_moved(self, group: TraceGroup, start: int, end: int, rng: random.Random) -> None:
        """Adds the group with new IDs and a new start, without what has not happened by `end`."""
        shift = start - group.start
        new_id = functools.cache(lambda old: rng.randbytes(len(old)))
        for item in group.spans:
            if item[2].end_time_unix_nano + shift <= end:
                span = self.add_span(item)
                span.parent_span_id = new_id(span.parent_span_id)
                span.start_time_unix_nano += shift
                span.end_time_unix_nano += shift
                for event in span.events:
                    event.time_unix_nano += shift
                for each in (span, *span.links):
                    each.trace_id, each.span_id = new_id(each.trace_id), new_id(each.span_id)
        for item in group.logs:
            if item[2].observed_time_unix_nano + shift <= end:
                log = self.add_log(item)
                log.trace_id, log.span_id = new_id(log.trace_id), new_id(log.span_id)
                log.observed_time_unix_nano += shift
                if log.time_unix_nano:
                    log.time_unix_nano += shift


def batches(schedule: Iterable[tuple[int, TraceGroup]], end: int, rng: random.Random) -> Iterator[Batch]:
    batch = Batch()
    for start, group in schedule:
        batch.add_moved(group, start, end, rng)
        if batch.spans >= BATCH_SPANS:
            yield batch
            batch = Batch()
    yield batch


def send(url: str, tenant: str | None, requests: Iterable[Batch], logs: bool) -> int:
    spans = 0
    for batch in requests:
        # SDKs export log records sooner than spans.
        if logs and batch.logs.resource_logs:
            post(f"{url}/v1/logs", tenant, batch.logs.SerializeToString())
        if batch.spans:
            post(f"{url}/v1/traces", tenant, batch.traces.SerializeToString())
        spans += batch.spans
    return spans


def draw(name: str, count: int, rng: random.Random) -> list[TraceGroup]:
    """Uses every trace of the recording before it repeats one."""
    groups = load_groups(name)
    rounds, rest = divmod(count, len(groups))
    drawn = groups * rounds + rng.sample(groups, rest)
    if load_manifest()[name].ordered:
        # The jitter keeps the copies of a trace apart.
        return sorted(drawn, key=lambda group: group.start + rng.randrange(SECOND))
    rng.shuffle(drawn)
    return drawn


def replay(
    url: str, tenant: str | None, phases: Sequence[Phase], end: int, rate: float = 200, seed: int = 1, logs: bool = True
) -> ReplaySummary:
    """Sends phases that follow each other until `end`, with `rate` traces per minute at random times."""
    rng = random.Random(seed)
    start = end - sum(round(phase.minutes * 60) for phase in phases)
    ranges = []
    schedule: list[tuple[int, TraceGroup]] = []
    for phase in phases:
        stop = start + round(phase.minutes * 60)
        for name, share in [(phase.recording, 1 - sum(phase.mix.values())), *phase.mix.items()]:
            groups = draw(name, round(rate * phase.minutes * share), rng)
            schedule += zip(sorted(rng.randrange(start * SECOND, stop * SECOND) for _ in groups), groups, strict=True)
        ranges.append((start, stop))
        start = stop
    schedule.sort(key=lambda entry: entry[0])
    return ReplaySummary(ranges, send(url, tenant, batches(schedule, end * SECOND, rng), logs))


def replay_once(
    url: str, tenant: str | None, name: str, end: int, logs: bool = True, directory: pathlib.Path = RECORDINGS
) -> ReplaySummary:
    """Sends every trace once, with its real timing, so that the counts are those of the ledger."""
    groups = load_groups(name, directory)
    shift = (end - 1) * SECOND - max(span.end_time_unix_nano for group in groups for _, _, span in group.spans)
    schedule = [(group.start + shift, group) for group in groups]
    spans = send(url, tenant, batches(schedule, end * SECOND, random.Random(f"{name} {end}")), logs)
    return ReplaySummary([(schedule[0][0] // SECOND, end)], spans)


def parse_phase(text: str) -> Phase:
    name, _, minutes = text.partition(":")
    if name not in load_manifest():
        raise argparse.ArgumentTypeError(f"there is no recording {name!r}: use one of {', '.join(load_manifest())}")
    return Phase(name, float(minutes or 0))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("phases", nargs="+", type=parse_phase, metavar="RECORDING[:MINUTES]")
    parser.add_argument("--url", default="http://127.0.0.1:4318", help="of OTLP over HTTP")
    parser.add_argument("--tenant")
    parser.add_argument("--rate", type=float, default=200, help="traces per minute")
    parser.add_argument("--no-logs", dest="logs", action="store_false")
    args = parser.parse_args()
    url, now = args.url.rstrip("/"), int(time.time())
    try:
        if all(phase.minutes > 0 for phase in args.phases):
            sent = replay(url, args.tenant, args.phases, now, args.rate, seed=now, logs=args.logs)
        elif len(args.phases) == 1:
            sent = replay_once(url, args.tenant, args.phases[0].recording, now, args.logs)
        else:
            parser.error("each phase of a scenario needs minutes, as in healthy:20")
    except OSError as error:
        sys.exit(f"cannot send to {url}: {error}")
    print(f"sent {sent.spans} spans")


if __name__ == "__main__":
    main()
