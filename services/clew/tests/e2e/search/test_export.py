"""`/api/export` and `clew export`: every matching span once, in files that other programs read."""

import csv
import io
import json
import os
import pty
import random
import re
import shlex
import signal
import socket
import struct
import subprocess
import time
import urllib.parse
from http.client import HTTPConnection, IncompleteRead

import duckdb
import pytest
import requests

from cluster import Cluster, ClusterLedger
from compaction import FAST, bucket, settle, wait_for
from damage import deleted, everywhere, two_blocks
from harness import BINARY, clean_env, http, run_checked, run_clew
from ledger import SECOND, Ledger, attribute, request, span
from repository import ROOT
from sampling import sampled

GUIDE = ROOT / "docs/guides/export.md"
FORMATS = ["parquet", "jsonl", "csv", "otlp-json", "otlp-proto"]
# Small batches and row groups, so that a test has many of them.
LITTLE_MEMORY = "read_memory_max=32MiB"


def trace_id(number):
    return random.Random(number).randbytes(16)


def span_id(number):
    return (number + 1).to_bytes(8, "big")


def send(server, spans, **options):
    ledger = Ledger(server, **options)
    assert ledger.send(request(spans), timeout=60)


def export(server, query, **parameters):
    answer = server.get("/api/export", q=query, timeout=120, **parameters)
    assert answer.status == 200, answer
    return answer.body


def rows(server, query, **parameters):
    return [json.loads(line) for line in export(server, query, **parameters).splitlines()]


def keys(found):
    return sorted((row["trace_id"], row["span_id"]) for row in found)


def keys_of(spans):
    return sorted((each.trace_id.hex(), each.span_id.hex()) for each in spans)


def open_export(server, query, **parameters):
    """A response of which nothing has been read, and little fits into the socket."""
    connection = HTTPConnection(urllib.parse.urlsplit(server.url).netloc, timeout=120)
    connection.sock = socket.socket()
    connection.sock.settimeout(120)
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
    connection.sock.connect((connection.host, connection.port))
    connection.request("GET", "/api/export?" + urllib.parse.urlencode({"q": query, **parameters}),
                       headers=server.headers)
    response = connection.getresponse()
    assert response.status == 200, response.read()
    return response


def send_large(server, numbers):
    """Traces of one span with 16 KB. A thousand of them exceed what sockets buffer."""
    spans = [span(trace_id(n), span_id(0), text=random.Random(n).randbytes(8_000).hex()) for n in numbers]
    for at in range(0, len(spans), 100):
        send(server, spans[at:at + 100])
    return spans


@pytest.mark.own_server
def test_duckdb_runs_the_sql_of_the_guide(server, tmp_path, monkeypatch):
    def served(number, user, code):
        return span(trace_id(number), span_id(0), duration=(number + 1) * 1_000_000, user__id=user,
                    http__response__status_code=code, http__route="/pay" if code >= 500 else "/")
    rare = served(2, "bo", 503)
    rare.trace_state = "ot=th:c"
    send(server, [served(0, "al", 500), served(1, "al", 500), rare])
    server.flush()
    send(server, [served(3, "cy", 200), span(trace_id(3), span_id(1), kind=3)])
    guide = GUIDE.read_text()
    (command,) = re.findall(r"```sh\nclew (.*)\n```", guide)
    monkeypatch.chdir(tmp_path)
    for arguments in [command, command.replace(".parquet", ".csv")]:
        done = run_clew(*shlex.split(arguments), "--url", server.url)
        assert (done.returncode, done.stderr) == (0, "")
    assert [duckdb.connect().sql(sql).fetchall() for sql in re.findall(r"```sql\n(.*?)```", guide, re.S)] == [
        [("bo", 4.0, 3.0), ("al", 2.0, 2.0)],
        [("shop", "/pay", 3), ("shop", "/", 1)],
        [(4,)],
    ]


def test_split_traces_and_retries_count_once(server):
    roots = [span(trace_id(n), span_id(0), name="root") for n in range(300)]
    children = [span(trace_id(n), span_id(1), span_id(0), name="child", status=2 * (n % 2)) for n in range(300)]
    send(server, roots)
    server.flush()
    send(server, children[:150] + roots[:50])
    server.flush()
    fresh = [span(trace_id(n), span_id(0)) for n in range(300, 320)]
    send(server, children[100:] + fresh)
    send(server, fresh)
    for _ in range(2):
        assert keys(rows(server, "{}")) == keys_of(roots + children + fresh)
        failed = "{ name = `root` } > { status = error }"
        assert keys(rows(server, failed)) == keys_of(children[1::2])
        whole = rows(server, failed, whole_traces="true")
        assert keys(whole) == keys_of(roots[1::2] + children[1::2])
        assert keys(row for row in whole if row["matched"]) == keys_of(children[1::2])
        assert keys(rows(server, "{} | count() = 1")) == keys_of(fresh)
        assert keys(rows(server, "{ rootName = `root` && name =~ `ch.*` }")) == keys_of(children)
        assert rows(server, "{ false }") == []
        server.flush()


def test_every_node_of_a_cluster_exports_all_shards(clew):
    cluster = Cluster(clew, settings=["metastore.shards=6"])
    ledger = ClusterLedger(cluster)
    spans = []
    for part in range(4):
        if part:
            cluster.flush()
        # A third of the traces continue in the next part.
        more = [span(trace_id(n), span_id(part)) for n in range(part * 100, part * 100 + 150)]
        ledger.deliver(request(more + spans[:10]))
        spans += more
    cluster.wait_healthy()
    for node in cluster.nodes:
        assert keys(rows(node, "{}")) == keys_of(spans)


@pytest.mark.long
def test_more_traces_than_are_listed_ahead(clew):
    """With this memory, 65,536 IDs are listed ahead."""
    server = clew(LITTLE_MEMORY, "compactor.poll_interval=1h")
    for block in range(80):
        send(server, [span((block << 32 | n + 1).to_bytes(16, "little"), span_id(0)) for n in range(1_000)])
        server.flush()
    found = [line.split(b",", 2)[1] for line in export(server, "{}", format="csv").splitlines()[1:]]
    assert len(found) == len(set(found)) == 80_000


def test_matching_spans_are_the_same_without_the_rest_of_their_traces(clew):
    server, rng, start = clew(LITTLE_MEMORY), random.Random(3), time.time_ns() - 60 * SECOND
    for first in range(0, 600, 100):
        spans = [span(trace_id(number), span_id(at), start=start + rng.randrange(SECOND), name=f"step-{at}",
                      duration=rng.randrange(SECOND), status=2 * (rng.random() < 0.1), size=rng.randrange(100),
                      text=rng.randbytes(100).hex())
                 for number in range(first, first + 100) for at in range(12)]
        for each in spans:
            each.parent_span_id = b"" if each.span_id == span_id(0) else span_id(0)
        send(server, spans)
    server.flush()
    for query in ['{ status = error }', '{ span.size > 50 && name != "step-3" } | select(span.size, rootName)',
                  '{ span.text =~ "a.*b" }', '{ status = error && traceDuration > 1700ms }',
                  '{ status = error && parent.span.size < 30 }', '{ name = "step-0" } | select(span:childCount)']:
        of_whole_traces = [row for row in rows(server, query, whole_traces="true") if row.pop("matched")]
        assert of_whole_traces and rows(server, query) == of_whole_traces, query


def test_adjacent_ranges_share_no_span(server):
    border = int(time.time()) - 60
    spans = [span(trace_id(0), span_id(n), start=border * SECOND + offset, duration=SECOND)
             for n, offset in enumerate([-SECOND, -1, 0, 1])]
    send(server, spans)
    for _ in range(2):
        assert keys(rows(server, "{}", start=border - 10, end=border)) == keys_of(spans[:2])
        assert keys(rows(server, "{}", start=border, end=border + 10)) == keys_of(spans[2:])
        assert keys(rows(server, "{}", start=border, end=border + 10, whole_traces=1)) == keys_of(spans)
        assert rows(server, "{}", since="5s") == []
        server.flush()


@pytest.mark.parametrize("step", [0, 1_000])
def test_a_head_with_more_traces_than_a_page(server, step):
    start = time.time_ns()
    spans = [span(trace_id(n), span_id(0), start=start + n // 3 * step) for n in range(9_000)]
    send(server, spans)
    assert keys(rows(server, "{}")) == keys_of(spans)


def test_the_type_of_a_column_holds_its_last_value_too(clew, tmp_path):
    server = clew(LITTLE_MEMORY)
    odd = span(trace_id(9_999), span_id(0), start=1_700_000_000 * SECOND + 1, text="", count=-7, ok=False,
               ratio=0.5, code="200", large=0.5)
    odd.attributes.add(key="list").value.array_value.values.add(int_value=1)
    send(server, [odd])
    server.flush()
    # The newest spans come first, and fill several row groups.
    for first in range(0, 600, 100):
        send(server, [span(trace_id(n), span_id(0), text="x" * 8_000, count=n, ok=True, ratio=1, code=200,
                           large=2 ** 53 + 1) for n in range(first, first + 100)])
    names = ["text", "count", "ok", "ratio", "code", "large", "list", "absent"]
    query = "{} | select(name, traceDuration, " + ", ".join(f"span.{name}" for name in names) + ")"
    file = tmp_path / "spans.parquet"
    file.write_bytes(export(server, query, format="parquet"))
    assert duckdb.sql(f"SELECT num_row_groups > 2 FROM parquet_file_metadata('{file}')").fetchall() == [(True,)]
    described = [row[:2] for row in duckdb.sql(f"DESCRIBE FROM '{file}'").fetchall()]
    assert described[17:] == [
        ("weight", "DOUBLE"), ("traceDuration", "BIGINT"), ("span.text", "VARCHAR"), ("span.count", "BIGINT"),
        ("span.ok", "BOOLEAN"), ("span.ratio", "DOUBLE"), ("span.code", "JSON"), ("span.large", "JSON"),
        ("span.list", "JSON"), ("span.absent", "VARCHAR")]
    columns = ", ".join(f'"span.{name}"' for name in names[2:])
    grouped = f"""SELECT count(*), sum("span.count"), {columns} FROM '{file}' GROUP BY ALL ORDER BY 1"""
    assert duckdb.sql(grouped).fetchall() == [
        (1, -7, False, 0.5, '"200"', "0.5", "[1]", None),
        (600, sum(range(600)), True, 1.0, "200", str(2 ** 53 + 1), None, None)]
    last = rows(server, query)[-1]
    assert [last[f"span.{name}"] for name in names] == ["", -7, False, 0.5, "200", 0.5, [1], None]
    assert (last["start"], last["traceDuration"]) == ("2023-11-14T22:13:20.000000001Z", 1_000_000)
    file.write_bytes(export(server, "{ false }", format="parquet"))
    assert duckdb.sql(f"SELECT count(trace_id) FROM '{file}'").fetchall() == [(0,)]


def test_csv_has_no_formulas(server):
    escaped = ["=1+1", "+1", "-1+1", "@SUM(A1)", "\t=1", "\r=1", "  =1", "＝1", "'a", "-inf", "-"]
    plain = ["a=1", 'a,"b"\nc', "a;=1", "-1.5", "é"]
    spans = [span(trace_id(0), span_id(n), name=text, value=text) for n, text in enumerate(escaped + plain)]
    spans += [span(trace_id(0), span_id(50), value=-3), span(trace_id(0), span_id(51), value=-2.5)]
    send(server, spans)
    text = export(server, '{} | select(span.value, ."=cmd")', format="CSV").decode()
    table = sorted(csv.DictReader(io.StringIO(text, newline="")), key=lambda row: row["span_id"])
    expected = ["'" + each for each in escaped] + plain
    assert [row["name"] for row in table[:-2]] == expected
    assert [row["span.value"] for row in table] == [*expected, "-3", "-2.5"]
    assert ",-3," in text and '"a;=1"' in text
    assert not [name for name in table[0] if name[0] in "=+-@"]


@pytest.mark.parametrize("name", ["otlp-json", "otlp-proto"])
def test_otlp_that_is_sent_back_gives_the_same_traces(clew, name):
    source, target = clew(), clew()
    tricky = '"kind":"SPAN_KIND_SERVER"'
    root = span(trace_id(0), span_id(0), name=tricky, status=2, big=1 << 62, ratio=-0.25, ok=True)
    root.events.add(name="retry", time_unix_nano=5, attributes=[attribute("n", 1)])
    root.links.add(trace_id=trace_id(1), span_id=span_id(3))
    send(source, [root])
    source.flush()
    send(source, [span(trace_id(0), span_id(n), span_id(0), kind=3, text="x" * 4_000) for n in range(1, 100)])
    send(source, [span(trace_id(1), span_id(0))])
    body = export(source, "{}", format=name)
    messages = []
    if name == "otlp-json":
        messages, content_type = body.splitlines(), "application/json"
        spans = [each for line in messages for resource in json.loads(line)["resourceSpans"]
                 for scope in resource["scopeSpans"] for each in scope["spans"]]
        (exported,) = [each for each in spans if each["name"] == tricky]
        assert (exported["traceId"], exported["kind"], exported["status"]) == (trace_id(0).hex(), 2, {"code": 2})
    else:
        content_type = "application/x-protobuf"
        while body:
            (length,) = struct.unpack(">I", body[:4])
            messages.append(body[4:4 + length])
            body = body[4 + length:]
    assert len(messages) > 2, "the large trace is divided"
    for message in messages:
        answer = http("POST", target.otlp_http, message, {"Content-Type": content_type})
        assert answer.status == 200, answer
    for number, count in [(0, 100), (1, 1)]:
        trace = trace_id(number).hex()
        assert len(target.trace_spans(trace)) == count
        assert list(target.trace(trace)[0]) == list(source.trace(trace)[0])


def test_sampled_spans_have_the_weight_of_their_trace(clew):
    server = clew(*sampled("keep 10% after 4s"))
    for first in range(3):
        send(server, [span(trace_id(n), span_id(0), user=n) for n in range(first, 500, 3)])
        server.flush()
    wait_for(lambda: 0 < len(rows(server, "{}")) < 500, "traces are sampled")
    found = rows(server, "{}")
    weights = {each["traceID"].rjust(32, "0"): int(each.get("weight", 1))
               for each in server.search("{}", limit=500)["traces"]}
    assert {row["trace_id"]: row["weight"] for row in found} == weights
    assert max(weights.values()) > 1


def test_flushes_merges_and_deletions_during_an_export(clew):
    server = clew(*FAST, LITTLE_MEMORY, "querier.concurrent_queries_max=1")
    in_block = send_large(server, range(300))
    server.flush()
    before = bucket(server)
    in_head = send_large(server, range(300, 1_500))
    response = open_export(server, "{}")
    # The only permit is free while the export waits for its client.
    assert len(server.found_ids("{}", limit=1)) == 1
    server.flush()
    # Retries of spans that have been exported, and of others that have not.
    send(server, in_head[::20] + in_block[::20])
    server.flush()
    removed = in_block.pop(7)
    run_checked("delete", "--trace-id", removed.trace_id.hex(), "--url", server.url)
    wait_for(lambda: not before & bucket(server), "the first block is merged and removed")
    assert keys(map(json.loads, response.read().splitlines())) == keys_of(in_block + in_head)
    settle(server)
    assert keys(rows(server, "{}")) == keys_of(in_block + in_head)
    wait_for(lambda: server.metric("clew_read_memory_bytes") == 0, "the memory is released")


def test_a_deletion_applies_to_a_block_that_is_still_there(clew):
    server = clew(LITTLE_MEMORY)
    spans = sorted(send_large(server, range(1_200)), key=lambda each: each.trace_id)
    server.flush()
    response = open_export(server, "{}")
    run_checked("delete", "--trace-id", spans.pop().trace_id.hex(), "--url", server.url)
    assert keys(map(json.loads, response.read().splitlines())) == keys_of(spans)


def test_a_failure_in_mid_stream_never_looks_complete(clew, tmp_path):
    server = clew(LITTLE_MEMORY, "querier.query.fetched_bytes_max=1MiB")
    for first in range(0, 200, 50):
        send(server, [span(trace_id(9_999), span_id(n), text="x" * 8_000) for n in range(first, first + 50)])
    server.flush()
    send_large(server, range(200))
    for name in FORMATS:
        with pytest.raises(IncompleteRead) as raised:
            open_export(server, "{}", format=name).read()
        partial = raised.value.partial
        assert trace_id(9_999).hex().encode() in partial.rpartition(b"the export is incomplete")[2]
        if name == "jsonl":
            with pytest.raises(ValueError):
                json.loads(partial.splitlines()[-1])
        if name == "csv":
            with pytest.raises(csv.Error):
                list(csv.reader(io.StringIO(partial.decode(), newline=""), strict=True))
    with pytest.raises(requests.exceptions.ChunkedEncodingError):
        requests.get(server.url + "/api/export", {"q": "{}"}, headers={"Accept-Encoding": "gzip"}, timeout=120)
    file = tmp_path / "spans.csv"
    file.write_text("earlier")
    done = run_clew("export", "{}", "-o", str(file), "--url", server.url)
    assert done.returncode == 1 and f"incomplete: trace {trace_id(9_999).hex()}" in done.stderr, done.stderr
    assert (list(tmp_path.iterdir()), file.read_text()) == ([file], "earlier")


@pytest.mark.parametrize("damage", [everywhere, deleted])
def test_a_damaged_block_fails_the_export(clew, damage):
    server, _early, _late, second = two_blocks(clew)
    damage(second)
    server.start()
    answer = server.get("/api/export", q="{}")
    assert answer.status >= 500 and second.name in answer.text, answer


def test_tenants_limits_and_invalid_requests(clew):
    server = clew("multitenancy_enabled=true", "querier.query.search_range_max=1h")
    for tenant in "ab":
        send(server, [span(trace_id(0), span_id(0), name=tenant)], metadata=[("x-scope-orgid", tenant)])
    for header, expected in [("a", ["a"]), ("a|b", ["a", "b"]), ("c", [])]:
        found = rows(server, "{}", headers={"X-Scope-OrgID": header})
        assert [(row["tenant"], row["name"]) for row in found] == [(name, name) for name in expected]
    assert server.get("/api/export", q="{}").status == 401
    for parameters, cause in [
        ({}, "q is missing"), ({"q": "{"}, "invalid TraceQL"), ({"q": "{} | rate()"}, "metrics query"),
        ({"q": "{}", "format": "xls"}, "use parquet"), ({"q": "{}", "limit": 5}, "unknown parameter"),
        ({"q": "{}", "since": "2h"}, "search_range_max"), ({"q": "{}", "whole_traces": "x"}, "whole_traces"),
    ]:
        answer = server.get("/api/export", headers={"X-Scope-OrgID": "a"}, **parameters)
        assert answer.status == 400 and cause in answer.text, (parameters, answer)
    address = urllib.parse.urlsplit(server.url)
    with socket.create_connection((address.hostname, address.port), timeout=120) as connection:
        connection.sendall(b"GET /api/export?q=%7B%7D HTTP/1.0\r\nX-Scope-OrgID: a\r\n\r\n")
        assert b"needs HTTP/1.1" in connection.makefile("rb").read()


@pytest.mark.own_server
def test_the_command_chooses_the_format(server, tmp_path):
    send(server, [span(trace_id(0), span_id(0))])

    def run(*arguments):
        return run_clew("export", "{}", "--url", server.url, *arguments, cwd=tmp_path)
    for file, name in zip(["a.PARQUET", "a.ndjson", "a.csv", "a.otlp.json", "a.pb"], FORMATS, strict=True):
        expected = export(server, "{}", format=name)
        assert json.loads(run("-o", file, "--json").stdout) == {"file": file, "format": name, "bytes": len(expected)}
        assert (tmp_path / file).read_bytes() == expected
    assert "use --format" in run("-o", "a.txt").stderr
    assert run("-o", "a.txt", "--format", "csv").returncode == 0
    assert (tmp_path / "a.txt").read_text().startswith('"tenant"')
    for arguments in [(), ("--json",), ("-o", "-"), ("-o", "/dev/stdout", "--format", "jsonl"),
                      ("--start", str(int(time.time()) - 60))]:
        assert json.loads(run(*arguments).stdout)["trace_id"] == trace_id(0).hex()


def test_progress_is_shown_and_an_interruption_leaves_no_file(tmp_path):
    terminal, device = pty.openpty()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        with subprocess.Popen([BINARY, "export", "{}", "-o", "a.csv", "--url", url], cwd=tmp_path,
                              stderr=device, env=clean_env({"TERM": "xterm"})) as process:
            os.close(device)
            shown = b""
            while b"exporting" not in shown:
                shown += os.read(terminal, 1_000)
            assert [path.suffix for path in tmp_path.iterdir()] == [".partial"]
            process.send_signal(signal.SIGINT)
            assert process.wait(timeout=120) == 1
    os.close(terminal)
    assert list(tmp_path.iterdir()) == []
