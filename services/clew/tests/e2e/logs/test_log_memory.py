"""Records of traces that were not sampled cost a query no memory."""

import random
import time
from collections.abc import Callable

import pytest
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2

from checkpoints import SETTINGS, flush_and_sum
from harness import Clew
from ledger import Ledger, request, span
from log_records import post

BATCH = 10_000


def warn(server: Clew, traces: list[bytes]) -> None:
    message = logs_service_pb2.ExportLogsServiceRequest()
    records = message.resource_logs.add().scope_logs.add().log_records
    for trace in traces:
        record = records.add(trace_id=trace, span_id=trace[:8], severity_number=13, time_unix_nano=time.time_ns())
        record.body.string_value = "slow query"
        record.attributes.add(key="exception.type").value.string_value = "Timeout"
    assert post(server, "logs", message.SerializeToString()).status == 200


@pytest.mark.parametrize("batches", [20, pytest.param(120, marks=pytest.mark.long)])
def test_searches_errors_and_checkpoints_fit(clew: Callable[..., Clew], batches: int) -> None:
    server = clew(*SETTINGS, "read_memory_max=32MiB", "querier.query_timeout=5m")
    ids = random.Random(1).randbytes
    sampled = [ids(16) for _ in range(batches)]
    assert Ledger(server).send(request([span(trace, trace[:8], status=2) for trace in sampled]))
    server.flush()
    for number, trace in enumerate(sampled):
        warn(server, [trace, *(ids(16) for _ in range(BATCH))])
        if number % (batches // 4) == 0:
            server.flush()
    for _ in ("with a head", "from a checkpoint"):
        found = server.found_ids('{ event.message = "slow query" }', limit=200)
        assert sorted(found) == sorted(trace.hex() for trace in sampled)
        errors = server.get("/api/errors", end=int(time.time()) + 60)
        assert errors.status == 200, errors
        assert [group["count"] for group in errors.json()["groups"]] == [batches]
        flush_and_sum(server)
