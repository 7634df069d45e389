"""Runs experiments on the real shop: sends its telemetry to Clew, records it, or both."""
# mypy: disable-error-code="import-not-found"

import argparse
import contextlib
import pathlib
import re
import signal
import sys
import time
import urllib.request
from collections.abc import Iterator, Sequence
from typing import Any

from live_shop import INSTALLED, PROGRAMS, Shop, ShopError, running_shop
from opentelemetry.proto.logs.v1.logs_pb2 import LogsData
from opentelemetry.proto.trace.v1.trace_pb2 import TracesData
from recording import ManifestEntry, save
from replay import Batch, group_traces, scoped_logs, scoped_spans
from shop_faults import EXPERIMENTS
from shop_traffic import run_traffic

# SDKs export every five seconds.
EXPORT_SECONDS = 7
WARM_UP_SECONDS = 60
MACHINE_ATTRIBUTES = re.compile(r"host\.(name|id)|container\.id|os\.(description|version)|process\.(?!runtime\.).*")
PATHS = {
    f"{INSTALLED}/venv": "/usr/local",
    f"{INSTALLED}/frontend": "/app",
    f"{PROGRAMS}/python": "/app",
    str((INSTALLED / "venv/bin/python").resolve().parents[1]): "/usr/local",
}
MACHINE_PATHS = re.compile("|".join(map(re.escape, PATHS)))


def read_exported(path: pathlib.Path) -> Iterator[bytes]:
    """The collector writes the length before each message. The last one may be incomplete."""
    with path.open("rb") as file:
        while len(header := file.read(4)) == 4:
            if len(message := file.read(length := int.from_bytes(header))) < length:
                return
            yield message


def replace_paths(message: Any) -> None:
    for field, value in message.ListFields():
        if isinstance(value, str):
            setattr(message, field.name, MACHINE_PATHS.sub(lambda match: PATHS[match[0]], value))
        elif field.message_type:
            for each in value if isinstance(value, Sequence) else [value]:
                replace_paths(each)


def renumber(batch: Batch) -> None:
    """Random IDs would be a third of the compressed size, and a replay replaces them anyway."""
    traces: dict[bytes, tuple[bytes, dict[bytes, bytes]]] = {}
    for _, _, item in scoped_spans(batch.traces) + scoped_logs(batch.logs):
        for each in (item, *getattr(item, "links", ())):
            each.trace_id, span_ids = traces.setdefault(each.trace_id, ((len(traces) + 1).to_bytes(16), {}))
            for field in ("span_id", "parent_span_id"):
                if old := getattr(each, field, None):
                    setattr(each, field, span_ids.setdefault(old, (len(span_ids) + 1).to_bytes(8)))


def exported_between(shop: Shop, start: int, end: int) -> Batch:
    """The traces that started in this time, without what describes this machine."""
    traces = TracesData.FromString(b"".join(read_exported(shop.state / "traces")))
    logs = LogsData.FromString(b"".join(read_exported(shop.state / "logs")))
    batch = Batch()
    for group in group_traces(traces, logs):
        if start <= group.start < end:
            for item in group.spans:
                replace_paths(batch.add_span(item))
            for item in group.logs:
                replace_paths(batch.add_log(item))
    for each in (*batch.traces.resource_spans, *batch.logs.resource_logs):
        for attribute in list(each.resource.attributes):
            if MACHINE_ATTRIBUTES.fullmatch(attribute.key):
                each.resource.attributes.remove(attribute)
    renumber(batch)
    return batch


def run_experiment(shop: Shop, name: str, seconds: int | None = None, directory: pathlib.Path | None = None) -> None:
    experiment = EXPERIMENTS[name]
    with contextlib.ExitStack() as faults:
        for fault in experiment.faults:
            faults.enter_context(fault(shop))
        # The ledger and the traces are cut while the shop is idle, so that both cover the same requests.
        time.sleep(0.5)
        first_line, start = len(shop.ledger_lines()), time.time_ns()
        time.sleep(0.1)
        run_traffic(shop, seconds or experiment.seconds, name, experiment.bad_input)
        end = time.time_ns() + 10**8
        time.sleep(EXPORT_SECONDS)
        ledger = shop.ledger(first_line)
    if directory:
        batch = exported_between(shop, start, end)
        entry = ManifestEntry(experiment.description, experiment.cause, experiment.ordered, ledger)
        save(directory / name, entry, batch.traces, batch.logs)
        # Lets connections and restarted programs recover before the next recording.
        run_traffic(shop, WARM_UP_SECONDS if name == "cold-start" else 2, "warm-up")
    print("{}: {} requests, {} failed".format(name, *ledger.requests["traefik"]), flush=True)


def check_endpoint(url: str) -> None:
    """The collector would report a wrong URL only in its own log."""
    try:
        headers = {"Content-Type": "application/x-protobuf"}
        urllib.request.urlopen(urllib.request.Request(f"{url.rstrip('/')}/v1/traces", b"", headers), timeout=30).close()
    except (OSError, ValueError) as error:
        raise ShopError(f"cannot send to {url}: {error}; start Clew with make run, or pass --url") from error


def parse_step(text: str) -> tuple[str, int | None]:
    name, _, seconds = text.partition(":")
    if name not in EXPERIMENTS:
        raise argparse.ArgumentTypeError(f"there is no experiment {name!r}: use one of {', '.join(EXPERIMENTS)}")
    if seconds and not (seconds.isdecimal() and 1 <= int(seconds) <= 3600):
        raise argparse.ArgumentTypeError(f"{seconds!r} is not a number of seconds from 1 to 3600")
    return name, int(seconds) if seconds else None


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("steps", nargs="*", type=parse_step, metavar="EXPERIMENT[:SECONDS]", help="default: all")
    parser.add_argument("--url", help="of Clew's OTLP port (default, unless recording: http://127.0.0.1:4318)")
    parser.add_argument("--record", type=pathlib.Path, metavar="DIRECTORY")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    url = args.url or (None if args.record else "http://127.0.0.1:4318")
    try:
        if url:
            check_endpoint(url)
        with running_shop(url) as shop:
            for name, seconds in args.steps or map(parse_step, EXPERIMENTS):
                run_experiment(shop, name, seconds, args.record)
    except ShopError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
