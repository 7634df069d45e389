"""Whatever Clew exports imports again, and so do ClickHouse's rows and OTLP in a wrapper."""

import csv
import io
import itertools
import json
from collections.abc import Callable
from pathlib import Path

import duckdb
import pytest

import trace_files as files
from compaction import blocks
from harness import Clew, http, run_checked, run_clew
from import_command import run_import
from ledger import Ledger, attribute, request, span
from repository import TESTS
from trace_files import dump, expected, stored

IDS = (f"{number:032x}" for number in itertools.count(0xC000_0000_0000_0001))
EXPORTED = b"\x12" * 16
CLICKHOUSE = TESTS / "recorded/clickhouse-25.8"
RECORDED_ID = b"4bf92f3577b34da6a3ce929d0e0e4736"


@pytest.fixture(scope="module")
def source(clew_of_module: Callable[..., Clew]) -> Clew:
    """Has a trace with what is hard to keep in a table."""
    server, start = clew_of_module(), files.START * 1000
    root = span(EXPORTED, b"\0" * 7 + b"\x01", name='=SUM(A1); "é",\r\n next ', start=start, status=2, big=2**63 - 1,
                whole=2.0, ratio=0.25, flag=True, number="200", empty="", id="not the span's")
    root.status.message, root.trace_state = "'quoted", "ot=th:c"
    root.attributes.add(key="list").value.array_value.values.extend(attribute("", each).value for each in ("a", 1))
    root.attributes.add(key="map").value.kvlist_value.values.append(attribute("x", "y"))
    child = span(EXPORTED, b"\x02" * 8, root.span_id, name="-child", start=start + 1000, duration=7, kind=3)
    child.events.add(name="retry", time_unix_nano=start + 1001).attributes.append(attribute("attempt", 2))
    child.links.add(trace_id=b"\x09" * 16, span_id=b"\x08" * 8).attributes.append(attribute("why", "batch"))
    message = request([root, child], "@shop", host__name="h1")
    message.resource_spans[0].scope_spans[0].scope.name = "library"
    assert Ledger(server).send(message)
    server.flush()
    return server


@pytest.fixture(scope="module")
def target(clew_of_module: Callable[..., Clew]) -> Clew:
    return clew_of_module("multitenancy_enabled=true")


@pytest.fixture(scope="module")
def server(clew_of_module: Callable[..., Clew]) -> Clew:
    return clew_of_module()


def whole_spans(server: Clew, trace_id: str, headers: dict[str, str] | None = None) -> list[tuple]:
    found = [(each.resource, scope.scope, one) for each in server.trace(trace_id, headers)[0]
             for scope in each.scope_spans for one in scope.spans]
    return sorted(found, key=lambda each: each[2].span_id)


def assert_imports_whole(source: Clew, target: Clew, file: Path) -> None:
    tenant = next(IDS)
    done = run_clew("import", str(file), "--url", target.url, "--tenant", tenant)
    assert done.returncode == 0 and "warning" not in done.stderr, done.stderr
    assert done.stdout.startswith("imported 2 spans of 1 trace")
    assert whole_spans(target, EXPORTED.hex(), {"X-Scope-OrgID": tenant}) == whole_spans(source, EXPORTED.hex())


def export(source: Clew, file: Path, *options: str) -> Path:
    run_checked("export", "{} | select(span.id, .name, span.list)", "--url", source.url, "-o", str(file), *options)
    return file


@pytest.mark.parametrize(("name", "options"), [
    ("spans.csv", []), ("spans.csv", ["--bom", "--whole-traces"]), ("spans.jsonl", []), ("spans.parquet", []),
    ("spans.otlp.jsonl", []), ("spans.otlp.pb", []),
])
def test_every_export_imports_again(source: Clew, target: Clew, tmp_path: Path, name: str, options: list[str]) -> None:
    assert_imports_whole(source, target, export(source, tmp_path / name, *options))


@pytest.mark.parametrize("name", ["spans.csv", "spans.parquet"])
def test_times_in_another_unit_import_again(source: Clew, target: Clew, tmp_path: Path, name: str) -> None:
    assert_imports_whole(source, target, export(source, tmp_path / name, "--timestamp-unit", "us"))


@pytest.mark.parametrize("form", ["otlp-json", "parquet"])
def test_the_export_of_a_block_imports_again(source: Clew, target: Clew, tmp_path: Path, form: str) -> None:
    [block] = blocks(source)
    done = run_clew("block", "export", block["object"], "--format", form, "--addr", source.rpc_addr,
                    "--data-dir", str(source.data), text=False)
    assert done.returncode == 0, done.stderr
    (tmp_path / "block").write_bytes(done.stdout)
    assert_imports_whole(source, target, tmp_path / "block")


def test_a_saved_trace_imports_again(source: Clew, target: Clew, tmp_path: Path) -> None:
    (tmp_path / "trace").write_text(run_clew("trace", EXPORTED.hex(), "--json", "--url", source.url).stdout)
    assert_imports_whole(source, target, tmp_path / "trace")


def test_the_route_takes_every_table_but_parquet(source: Clew, target: Clew) -> None:
    for form, spans, causes in [("csv", 2, []), ("jsonl", 2, []), ("parquet", 0, ["`clew import` reads Parquet"])]:
        content = source.get("/api/export", q="{}", format=form).body
        report = http("POST", f"{target.url}/api/import", content, {"X-Scope-OrgID": next(IDS)}).json()
        assert report["spans"] == spans, report
        assert all(cause in each["message"] for cause, each in zip(causes, report["skipped"], strict=True))


def test_what_has_no_whole_spans_is_refused_with_the_reason(source: Clew, target: Clew, tmp_path: Path) -> None:
    table = export(source, tmp_path / "spans.parquet")
    cases = [(run_clew("search", "--json", "--url", source.url).stdout.encode(), "result of a search")]
    for columns, options, cause in [
        ("* EXCLUDE (start)", "FORMAT csv", "lacks start"), ("* EXCLUDE (span_id)", "FORMAT json", "lacks span_id"),
        ("* EXCLUDE (duration_nanos)", "FORMAT parquet", "lacks duration_nanos"),
        ("service, weight", "FORMAT parquet", "the columns service, weight has no spans"),
        ("*", "FORMAT parquet, COMPRESSION zstd", "Snappy"),
    ]:
        duckdb.execute(f"COPY (SELECT {columns} FROM '{table}') TO '{tmp_path / 'part'}' ({options})")
        cases.append(((tmp_path / "part").read_bytes(), cause))
    for content, cause in cases:
        code, _, errors = run_import(target, content, "--tenant", "refused")
        assert code == 1 and cause in errors, errors


@pytest.mark.parametrize("name", sorted(file.name for file in CLICKHOUSE.iterdir()))
def test_the_rows_of_clickhouse(server: Clew, name: str) -> None:
    trace_id = next(IDS)
    code, _, errors = run_import(server, (CLICKHOUSE / name).read_bytes().replace(RECORDED_ID, trace_id.encode()))
    assert code == 0 and "read as UTC" in errors, errors
    assert stored(server, trace_id) == expected()
    _, (_, scope, child) = whole_spans(server, trace_id)
    assert (scope.name, scope.version, child.trace_state) == ("lib", "1.0", "a=1")
    assert child.status.message == 'it\'s "late"'
    assert attribute("db.query.text", "a = 'x', \"y\"\t\\ b\nc") in child.attributes
    assert list(child.events[0].attributes) == [attribute("n", "1")]
    [link] = child.links
    assert (link.span_id.hex(), list(link.attributes)) == (files.ROOT, [attribute("k", "v")])


@pytest.mark.parametrize("delimiter", [";", "\t"])
def test_rows_of_clickhouse_that_a_spreadsheet_saved_again(server: Clew, delimiter: str) -> None:
    trace_id, saved = next(IDS), io.StringIO()
    text = (CLICKHOUSE / "map.csv").read_text().replace(RECORDED_ID.decode(), trace_id)
    csv.writer(saved, delimiter=delimiter).writerows(csv.reader(io.StringIO(text)))
    code, _, errors = run_import(server, f"```\n{saved.getvalue()}```\n".encode())
    assert code == 0 and stored(server, trace_id) == expected(), errors
    assert whole_spans(server, trace_id)[1][2].status.message == 'it\'s "late"'


def test_spaces_after_the_delimiters_are_no_part_of_the_cells(server: Clew) -> None:
    trace_id = next(IDS)
    text = f"trace_id, span_id, name, start, duration_nanos\n{trace_id}, a1, get, 2026-01-01T00:00:00Z, 5"
    code, _, errors = run_import(server, text.encode())
    assert code == 0 and "the spans are not whole: the table lacks parent_span_id" in errors, errors
    assert whole_spans(server, trace_id)[0][2].name == "get"


@pytest.mark.parametrize("wrap", [
    lambda otlp: {"data": otlp, "totalCount": 2, "returnedCount": 2},
    lambda otlp: {"ok": True, "payload": {"count": 2, "body": otlp}},
    lambda otlp: {"items": [otlp]},
])
def test_otlp_in_a_wrapper(server: Clew, wrap: Callable[[dict], dict]) -> None:
    for indent in (None, 2):
        trace_id = next(IDS)
        code, _, errors = run_import(server, dump(wrap(files.otlp(trace_id)), indent=indent))
        assert code == 0 and "warning" not in errors, errors
        assert stored(server, trace_id) == expected()


def first_line(file: Path) -> dict:
    return json.loads(file.read_text().splitlines()[0])


PYTHON_SPAN = {"name": "get", "context": {}, "kind": "SpanKind.SERVER", "parent_id": None, "start_time": "2026-01-01",
               "end_time": "2026-01-01", "status": {}, "attributes": {}, "events": [], "links": [], "reserver": {}}


@pytest.mark.parametrize(("whole", "keys"), [
    (files.zipkin("a1")[0], ["traceId", "id"]),
    (files.jaeger("a1")["data"][0], ["spans"]),
    (files.jaeger("a1")["data"][0]["spans"][0], ["traceID", "spanID", "operationName"]),
    (PYTHON_SPAN, ["context"]),
    (first_line(TESTS / "recorded/go-stdout-1.48.jsonl"), ["SpanContext", "Name"]),
    (first_line(CLICKHOUSE / "map.jsonl"), ["TraceId", "SpanId", "SpanName", "Timestamp", "Duration"]),
])
def test_a_span_that_lacks_a_key_is_refused_by_naming_it(server: Clew, whole: dict, keys: list[str]) -> None:
    for key in keys:
        content = dump({name: value for name, value in whole.items() if name != key})
        report = http("POST", f"{server.url}/api/import", content).json()
        assert report["spans"] == 0 and report["skipped"][0]["message"].endswith(f"lacks {key}"), report
