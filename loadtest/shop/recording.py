"""The recordings on disk: OTLP requests, and a manifest with what really happened in each."""
# mypy: disable-error-code="import-not-found"

import dataclasses
import json
import lzma
import pathlib
from collections.abc import Iterable
from typing import Literal

from opentelemetry.proto.logs.v1.logs_pb2 import LogsData
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData

RECORDINGS = pathlib.Path(__file__).parent / "recordings"


@dataclasses.dataclass(frozen=True)
class Cause:
    kind: Literal["error", "slow_call", "own_time", "more_calls", "pool", "saturation", "unavailable", "backlog"]
    # Components have the names that the ledger uses.
    component: str
    caller: str | None = None
    # Strings that a good report has.
    evidence: list[str] = dataclasses.field(default_factory=list)


@dataclasses.dataclass(frozen=True)
class Ledger:
    """The programs' own counts, as [total, failed], by "service" and by "caller -> callee"."""

    requests: dict[str, list[int]]
    calls: dict[str, list[int]]

    @classmethod
    def parse(cls, lines: Iterable[str]) -> Ledger:
        ledger = cls({}, {})
        for line in sorted(lines):
            key, outcome = line.split("\t")
            counts = (ledger.calls if " -> " in key else ledger.requests).setdefault(key, [0, 0])
            counts[0] += 1
            counts[1] += outcome != "ok"
        return ledger


@dataclasses.dataclass(frozen=True)
class ManifestEntry:
    description: str
    cause: Cause | None
    # The system changes during the recording, so a replay keeps the order of its traces.
    ordered: bool
    ledger: Ledger


def load_manifest(directory: pathlib.Path = RECORDINGS) -> dict[str, ManifestEntry]:
    manifest = {}
    for path in sorted(directory.glob("*/manifest.json")):
        entry = json.loads(path.read_text())
        cause, ledger = entry["cause"] and Cause(**entry["cause"]), Ledger(**entry["ledger"])
        manifest[path.parent.name] = ManifestEntry(entry["description"], cause, entry["ordered"], ledger)
    return manifest


def load_telemetry(name: str, directory: pathlib.Path = RECORDINGS) -> tuple[TracesData, LogsData]:
    traces, logs = (lzma.decompress((directory / name / file).read_bytes()) for file in ("traces.pb.xz", "logs.pb.xz"))
    return TracesData.FromString(traces), LogsData.FromString(logs)


def save(path: pathlib.Path, entry: ManifestEntry, traces: TracesData, logs: LogsData) -> None:
    path.mkdir(parents=True, exist_ok=True)
    (path / "traces.pb.xz").write_bytes(lzma.compress(traces.SerializeToString()))
    (path / "logs.pb.xz").write_bytes(lzma.compress(logs.SerializeToString()))
    fields = (f'  "{key}": {json.dumps(value)}' for key, value in dataclasses.asdict(entry).items())
    (path / "manifest.json").write_text("{\n" + ",\n".join(fields) + "\n}\n")
