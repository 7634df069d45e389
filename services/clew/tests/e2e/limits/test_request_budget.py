"""A request stays within the memory for reads, and holds no permit or slot while it waits for its client."""

import contextlib
import gzip
import json
import socket
import time
import urllib.request

import duckdb
import pytest

import trace_files as files
from cluster import wait_until
from harness import free_ports, http
from trace_files import attributes, dump

MIB = 1 << 20
TENANT = {"X-Scope-OrgID": "a"}
LONG = "x" * 100_000
# A query may have 16 MiB: enough for 100 copies of LONG, but not for 400.
FITS, WIDE_SCOPE, WIDE_RESOURCE = (f"{number:032x}" for number in (1, 2, 3))


def spans(trace_id, numbers):
    now = time.time_ns()
    return [{"traceId": trace_id, "spanId": f"{number + 1:016x}", "name": trace_id, "startTimeUnixNano": now,
             "endTimeUnixNano": now} for number in numbers]


@pytest.fixture(scope="module")
def server(clew_of_module):
    names = ["jaeger.grpc_addr", "jaeger.thrift_http_addr", "jaeger.query_addr", "zipkin.addr"]
    ports = free_ports(4)
    server = clew_of_module(
        "read_memory_max=32MiB", "querier.concurrent_queries_max=2", "multitenancy_enabled=true", "jaeger.enabled=true",
        "zipkin.enabled=true", *(f"{name}=127.0.0.1:{port}" for name, port in zip(names, ports, strict=True)))
    server.ports = {"tempo": server.http_port, "jaeger": ports[2], "zipkin": ports[3]}
    request = {"resourceSpans": [
        {"scopeSpans": [{"scope": {"name": LONG}, "spans": spans(FITS, range(100)) + spans(WIDE_SCOPE, range(400))}]},
        {"resource": {"attributes": attributes(**{f"k{number}": LONG[:1000] for number in range(100)})},
         "scopeSpans": [{"scope": {"name": str(n)}, "spans": spans(WIDE_RESOURCE, [n])} for n in range(400)]}]}
    assert http("POST", server.otlp_http, dump(request), {"Content-Type": "application/json", **TENANT}).status == 200
    return server


def get(server, api, path, **headers):
    return http("GET", f"http://127.0.0.1:{server.ports[api]}{path}", headers=TENANT | headers)


def connect(server, api, request, *headers):
    connection = socket.socket()
    connection.settimeout(60)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.connect(("127.0.0.1", server.ports[api]))
    lines = [f"{request} HTTP/1.1", "Host: localhost", "X-Scope-OrgID: a", *headers]
    connection.sendall("\r\n".join([*lines, "", ""]).encode())
    return connection


def begin_post(server, api, path, length=100):
    """Returns once the server waits for the body."""
    connection = connect(server, api, f"POST {path}", f"Content-Length: {length}", "Expect: 100-continue",
                         "Content-Type: application/x-www-form-urlencoded")
    assert b" 100 " in connection.recv(100)
    return connection


@pytest.mark.parametrize(("api", "path", "accept"), [
    ("jaeger", f"/api/traces/{WIDE_SCOPE}", "*/*"),
    ("zipkin", f"/api/v2/trace/{WIDE_SCOPE}", "*/*"),
    ("zipkin", f"/api/v2/traceMany?traceIds={WIDE_RESOURCE}", "*/*"),
    ("tempo", f"/api/traces/{WIDE_RESOURCE}", "*/*"),
    ("tempo", f"/api/v2/traces/{WIDE_RESOURCE}", "application/protobuf"),
    ("tempo", f"/api/export?q=%7Bname=%22{WIDE_SCOPE}%22%7D%7Cselect(instrumentation:name)", "*/*"),
])
def test_a_small_trace_with_a_huge_response_is_refused(server, api, path, accept):
    answer = get(server, api, path, Accept=accept)
    assert answer.status == 400 and "16MiB of memory" in answer.text, answer


def test_a_response_beyond_its_estimate_is_whole(server):
    assert [span["tags"] for span in get(server, "zipkin", f"/api/v2/trace/{FITS}").json()] == [
        {"otel.scope.name": LONG}] * 100
    assert len(server.trace_spans(WIDE_SCOPE, TENANT)) == 400


@pytest.mark.parametrize(("api", "path"), [("jaeger", "/api/traces"), ("zipkin", "/api/v2/trace")])
def test_unread_responses_count(server, api, path):
    with contextlib.ExitStack() as stack:
        statuses = [stack.enter_context(connect(server, api, f"GET {path}/{FITS}")).recv(12)[9:] for _ in range(3)]
        assert statuses == [b"200", b"200", b"429"]
        assert server.metric("clew_read_memory_bytes") > 2 * 100 * len(LONG)
    wait_until(lambda: server.metric("clew_read_memory_bytes") == 0, "the memory is released")


@pytest.mark.parametrize("trace_id", [WIDE_SCOPE, WIDE_RESOURCE])
def test_an_export_streams_a_trace_whose_rows_do_not_fit(server, trace_id, tmp_path):
    path = f"/api/export?q=%7Bname=%22{trace_id}%22%7D"
    steps = 'clew_querier_requests_total{code="200",route="export_step"}'
    before = server.metric(steps)
    with urllib.request.urlopen(urllib.request.Request(server.url + path, headers=TENANT)) as lines:
        assert sorted(int(json.loads(line)["span_id"], 16) for line in lines) == list(range(1, 401))
    assert server.metric(steps) - before > 40
    file = tmp_path / "spans.parquet"
    file.write_bytes(get(server, "tempo", path + "&format=parquet").body)
    assert duckdb.read_parquet(str(file)).count("*").fetchall() == [(400,)]
    otlp = get(server, "tempo", path + "&format=otlp-json").body
    assert otlp.count(b'"spanId"') == 400 and len(otlp) < MIB


@pytest.mark.parametrize(("api", "path"), [("jaeger", "/api/v3/traces"), ("tempo", "/prometheus/api/v1/query")])
def test_stalled_bodies_hold_no_permits(server, api, path):
    with begin_post(server, api, path), begin_post(server, api, path):
        assert get(server, "jaeger", "/api/services").status == 200


def test_a_stalled_body_times_out(clew):
    server = clew("querier.query_timeout=1s")
    server.ports = {"tempo": server.http_port}
    with begin_post(server, "tempo", "/api/mcp") as connection:
        assert b" 408 " in connection.recv(100)


def test_imports_leave_room_for_other_tenants_and_end_with_their_clients(server):
    def count_imported(tenant):
        answer = http("POST", f"{server.url}/api/import", dump(files.otlp("f" * 32)), {"X-Scope-OrgID": tenant})
        assert answer.status == 200, answer
        return answer.json()["spans"]

    no_spans = gzip.compress(gzip.compress(b'{"a":1}\n' * (MIB // 8)) * 1000)
    with contextlib.ExitStack() as stack:
        for _ in range(2):
            stack.enter_context(begin_post(server, "tempo", "/api/import", len(no_spans))).sendall(no_spans)
        assert count_imported("b") == 2
    assert count_imported("a") == 2
