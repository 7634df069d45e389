"""`clew import` and `/api/import`: the files that people have, whole or damaged."""

import gzip
import itertools
import json
import time
import urllib.parse

import pytest
import zstandard

import trace_files as files
from harness import http, run_checked, run_clew
from import_command import run_import
from trace_files import dump, expected, stored

IDS = (f"{number:032x}" for number in itertools.count(0xA000_0000_0000_0001))

SAVED_AS = {
    "compact": dump,
    "pretty_crlf_bom": lambda value: b"\xef\xbb\xbf" + dump(value, indent=2).replace(b"\n", b"\r\n"),
    "sorted_keys": lambda value: b"\n" + dump(value, sort_keys=True),
    "pasted": lambda value: b"// from the incident\n```json\n" + dump(value, indent="\t") + b"\n```",
    "utf16": lambda value: dump(value, indent=1).decode().encode("utf-16"),
    "utf16_be_gzip": lambda value: gzip.compress(b"\xfe\xff" + dump(value).decode().encode("utf-16-be")),
    "zstd": lambda value: zstandard.compress(dump(value)),
}


@pytest.fixture(scope="module")
def server(clew_of_module):
    return clew_of_module("distributor.span_parts_max=50", "distributor.redaction.rules=[drop nickname]")


def upload(server, content, query="", headers=None):
    return http("POST", f"{server.url}/api/import{query}", content, headers)


def many_spans(trace_id, count, **more):
    request = files.requests(trace_id)[0]
    (span,) = files.spans_of(request)
    spans = [{**span, "spanId": f"{number + 1:016x}", **more} for number in range(count)]
    request["resourceSpans"][0]["scopeSpans"][0]["spans"] = spans
    return request


@pytest.mark.parametrize("name", files.TEXT_FORMATS)
def test_json_gives_the_same_spans_however_it_was_saved(server, tmp_path, name):
    ids = {saved: next(IDS) for saved in SAVED_AS}
    for saved, encode in SAVED_AS.items():
        (tmp_path / saved).write_bytes(encode(files.TEXT_FORMATS[name](ids[saved])))
    done = run_checked("import", "--url", server.url, *SAVED_AS, cwd=tmp_path)
    assert done.stdout.startswith(f"imported {2 * len(ids)} spans of {len(ids)} traces\n")
    for saved, trace_id in ids.items():
        assert stored(server, trace_id) == expected(), saved


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-32"])
@pytest.mark.parametrize("name", files.TEXT_FORMATS)
def test_other_encodings_are_refused_with_the_way_to_convert_them(server, name, encoding):
    code, _, errors = run_import(server, dump(files.TEXT_FORMATS[name](next(IDS))).decode().encode(encoding))
    assert code != 0 and "neither UTF-8 nor UTF-16" in errors and "iconv" in errors, errors


@pytest.mark.parametrize("name", files.OTHER_FORMATS)
def test_other_formats_are_recognised(server, name):
    plain, compressed = next(IDS), next(IDS)
    code, _, errors = run_import(server, files.OTHER_FORMATS[name](plain))
    assert code == 0, errors
    report = upload(server, gzip.compress(files.OTHER_FORMATS[name](compressed))).json()
    assert (report["spans"], report["traces"], report["skipped"]) == (2, 1, [])
    assert stored(server, plain) == stored(server, compressed) == expected()


def test_grafana_downloads_jaeger_traces_with_fractions_of_microseconds(server):
    trace_id = next(IDS)
    assert run_import(server, dump(files.jaeger(trace_id, fraction=0.25)))[0] == 0
    assert stored(server, trace_id) == expected(250)


def test_links_have_the_time_of_old_spans(server):
    trace_id = next(IDS)
    code, output, errors = run_import(server, dump(files.otlp(trace_id)), "-")
    link = f"{server.url}/#/trace/{trace_id}?from=1699999940&to=1700000060"
    assert (code, output) == (0, f"imported 2 spans of 1 trace\n{link}  get /café\n")
    assert "2023-11-14T22:13:20" in errors and "--shift-to-now" in errors
    assert trace_id in server.found_ids("{}", start=1699999940, end=1700000060, limit=1000)


def test_a_shift_is_the_same_for_all_files(server, tmp_path):
    trace_id = next(IDS)
    root, child = map(dump, files.requests(trace_id))
    (tmp_path / "child").write_bytes(child)
    before = time.time_ns()
    code, output, errors = run_import(server, root, "--shift-to-now", "--json", str(tmp_path / "child"), "-")
    assert (code, errors) == (0, "")
    spans = stored(server, trace_id)
    assert spans == expected(json.loads(output)["shift_ms"] * 10**6)
    assert before - 10**6 <= spans[0][6] <= time.time_ns()
    assert trace_id in server.found_ids("{}", since="10m")


@pytest.mark.parametrize("name", ["otlp-json", "otlp-proto"])
def test_an_export_can_be_imported(server, name):
    trace_id = next(IDS)
    assert upload(server, dump(files.grafana_otlp(trace_id))).json()["spans"] == 2
    exported = run_clew("export", f'{{ trace:id = "{trace_id}" }}', "--format", name, "--url", server.url, text=False)
    copy = next(IDS)
    old, new = (each.encode() if name == "otlp-json" else bytes.fromhex(each) for each in (trace_id, copy))
    assert run_import(server, exported.stdout.replace(old, new))[0] == 0
    original, imported = (b"".join(each.SerializeToString() for each in server.trace(t)[0]) for t in (trace_id, copy))
    assert imported == original.replace(bytes.fromhex(trace_id), bytes.fromhex(copy))
    assert bytes.fromhex("abc".zfill(32)) in imported and b'{"a":1}' in imported


def test_what_is_damaged_is_skipped_alone_and_reported(server):
    trace_id = next(IDS)
    request = many_spans(trace_id, 5)
    spans = files.spans_of(request)
    spans[0]["traceId"] = "0" * 32
    spans[1]["startTimeUnixNano"] = "yesterday"
    spans[2]["attributes"] = files.attributes(**{f"key{number}": "" for number in range(51)})
    spans[3]["attributes"] = files.attributes(nickname="hunter2")
    whole = dump(files.otlp(trace_id))
    lines = [dump(request), whole[:150], b'{"resourceMetrics":[{}]}', dump(files.requests(trace_id)[1]), whole[:-9]]
    code, output, errors = run_import(server, b"\n".join(lines), "--json")
    (report,) = json.loads(output)["files"]
    found = [(each["reason"], each["spans"], each["message"].split(":")[0]) for each in report["skipped"]]
    assert code == 3 and found == [
        ("invalid_trace_id", 1, "line 1"), ("malformed_span", 1, "line 1"), ("malformed", 0, "line 2"),
        ("truncated", 0, "line 5"), ("rejected", 1, "the server says")]
    assert [each["reason"] for each in report["warnings"]] == ["other_signal"]
    assert "standard input: skipped: 1 span: line 1: " in errors and "yesterday" in errors
    assert sorted(server.trace_spans(trace_id)) == sorted([f"{4:016x}", f"{5:016x}", files.ROOT, files.CHILD])
    assert "hunter2" not in server.get(f"/api/traces/{trace_id}").text


def test_other_formats_also_lose_only_what_is_damaged(server):
    jaeger, zipkin, framed = next(IDS), next(IDS), next(IDS)
    download, spans = files.jaeger(jaeger), files.zipkin(zipkin)
    download["data"][0]["spans"][1]["startTime"] = []
    spans[1]["id"] = "no"
    root, child = (zstandard.compress(files.protobuf(each)) for each in files.requests(framed))
    for trace_id, content in [(jaeger, dump(download)), (zipkin, dump(spans)),
                              (framed, files.prefixed([child[:-5], root]))]:
        code, _, errors = run_import(server, content)
        assert code == 3 and "skipped" in errors
        assert stored(server, trace_id) == expected()[:1]


@pytest.mark.parametrize(("content", "cause"), [
    (b"", "has no spans"),
    (b'{"batches":[]}', "has no spans"),
    (b"hello", "the format is unknown"),
    (b"<!doctype html>", "web page"),
    (b"PAR1\x15\x00", "cut off"),
    (b'{"name":"package"}', "the keys name"),
    (b'{"traces":[{"traceID":"a1","rootServiceName":"shop"}]}', "result of a search"),
    (b'{"data":null,"errors":[{"code":404,"msg":"trace not found"}]}', "trace not found"),
    (gzip.compress(b'{"batches":[]}', mtime=0)[:-12], "cut off"),
])
def test_a_file_without_spans_fails_with_the_cause(server, content, cause):
    code, output, errors = run_import(server, content)
    assert (code, output) == (1, "") and cause in errors and "nothing was imported" in errors


def test_a_missing_file_stops_the_import_before_it_starts(server, tmp_path):
    trace_id = next(IDS)
    code, _, errors = run_import(server, dump(files.otlp(trace_id)), "-", str(tmp_path / "missing"))
    assert code == 1 and "missing: No such file" in errors
    assert server.get(f"/api/traces/{trace_id}").status == 404


def test_the_route_refuses_what_it_cannot_take(server):
    content = dump(files.otlp(next(IDS)))
    assert upload(server, content, "?shift=true").status == 400
    assert upload(server, content, "?shift_to_now=maybe").status == 400
    form = {"Origin": "https://other.example", "Content-Type": "text/plain"}
    assert upload(server, content, headers=form).status == 415
    assert upload(server, b" " * (64 * 2**20 + 1)).status == 413


def test_limits_tenants_and_a_querier_without_a_distributor(clew, tmp_path):
    file = tmp_path / "access.yaml"
    writer, reader = (run_clew("token", "new", right, "--rights", right, "--tenants", "a,b", "--file", str(file))
                      .stdout.strip() for right in ("write", "read"))
    common = ["multitenancy_enabled=true", f"access.file={file}", "access.anonymous_status=true"]
    server = clew(*common, "distributor.body_bytes_max=20KiB", "distributor.spans_max=100",
                  "distributor.tenant_rate_spans=400", "distributor.tenant_burst_spans=400")
    querier = clew(*common, f"metastore.members=[{server.rpc_addr}]", f"bucket.url={server.data / 'bucket'}",
                   f"querier.import_otlp_url={server.otlp_http}", roles=["querier"])
    login = ["--tenant", "a", "--token", writer]
    as_a, as_b = ({"Authorization": f"Bearer {reader}", "X-Scope-OrgID": name} for name in "ab")
    for options in ([], ["--otlp-url", server.otlp_http]):
        trace_id = next(IDS)
        request = many_spans(trace_id, 600)
        files.spans_of(request)[7]["name"] = "x" * 30_000
        code, output, errors = run_import(querier, dump(request), *login, *options)
        assert code == 3 and "imported 599 spans" in output and "too large" in errors, errors
        assert urllib.parse.urlsplit(output.split()[6]).fragment.endswith("&tenant=a")
        assert len(server.trace_spans(trace_id, as_a)) == 599
        assert server.get(f"/api/traces/{trace_id}", headers=as_b).status == 404
    content = dump(files.otlp(next(IDS)))
    for options, cause in [([], "--token"), (["--tenant", "a", "--token", reader], "403")]:
        code, _, errors = run_import(querier, content, *options)
        assert code == 1 and cause in errors
