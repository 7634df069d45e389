"""`clew search`, `clew trace` and `clew metrics`."""

import contextlib
import http.server
import json
import os
import pty
import re
import select
import subprocess
import threading
import time

import pytest

from harness import BINARY, clean_env, free_ports, run_checked, run_clew
from ledger import SECOND, Ledger, request, span
from sorted_traces import ids, make_traces, plain_sort, store

HOSTILE = "a\x1b[2J\r\n\x9b\u202eb"
ESCAPED = r"a\u{1b}[2J\r\n\u{9b}\u{202e}b"
TREE, DEEP, ODD = "0a" * 16, "0b" * 16, "0c" * 16
OF_SHOP = '{ resource.service.name = "shop" }'


def number(value):
    return value.to_bytes(8, "big")


@pytest.fixture(scope="module")
def stored(clew_of_module):
    server, traces = clew_of_module(), make_traces(120)
    ledger, start = Ledger(server), (int(time.time()) - 300) * SECOND
    store(traces, ledger.send, server.flush)

    def node(trace, own, parent, name, offset=0, duration=SECOND, **fields):
        return span(bytes.fromhex(trace), number(own), number(parent) if parent else b"", name, start + offset,
                    duration, **fields)

    tree = [node(TREE, 1, 0, "GET /cart", duration=4 * SECOND),
            node(TREE, 2, 1, "load", 2 * SECOND, 2 * SECOND, status=2, db__statement="SELECT 1"),
            node(TREE, 3, 2, "connect", 3 * SECOND), node(TREE, 4, 1, "check", 1), node(TREE, 5, 99, "lost", 2),
            node(TREE, 6, 7, "hen", 3), node(TREE, 7, 6, "egg", 4)]
    assert ledger.send(request(tree, "cart"))
    assert ledger.send(request([node(DEEP, at + 1, at, "step", at) for at in range(5_000)], "chain"))
    assert ledger.send(request([node(ODD, 1, 0, HOSTILE, odd=HOSTILE)], HOSTILE))
    return server, traces


def run(server, *arguments, code=0):
    return run_checked(*arguments, "--url", server.url, code=code)


def listed(done):
    return re.findall(r"^[0-9a-f]{32}", done.stdout, re.MULTILINE)


def test_search_prints_traces_with_their_matching_spans(stored):
    done = run(stored[0], "search", '{ span.db.statement =~ "SELECT.*" }', "--since", "1h")
    header, trace, matched = done.stdout.splitlines()
    assert header.split() == ["TRACE", "ID", "START", "DURATION", "SPANS", "ERRORS", "ROOT"]
    assert re.fullmatch(rf"{TREE}  \S+Z +4s +7 +1  cart: GET /cart", trace)
    assert matched.split(maxsplit=3) == ["span", number(2).hex(), "2s", 'db.statement="SELECT 1"']
    assert done.stderr == ""
    nothing = run(stored[0], "search", "{ span.n = 99 }")
    assert (nothing.stdout, nothing.stderr) == ("", "clew: no traces match\n")


def test_search_sorts_and_pages(stored):
    server, traces = stored
    expected = plain_sort(traces, "duration", "asc")
    search = ["search", OF_SHOP, "--sort", "duration", "--order", "asc", "--page-size", "7"]
    assert listed(run(server, *search, "--all")) == expected
    first = run(server, *search, "--start", str(int(time.time()) - 3_600))
    hint = first.stderr.partition("for the next page, add ")[2].split()
    second = run(server, *first.args[1:-2], *hint)
    assert listed(first) + listed(second) == expected[:40]
    page = json.loads(run(server, *search, "--json", "--limit", "30").stdout)
    rest = json.loads(run(server, *search, "--json", "--all", "--cursor", page["nextCursor"]).stdout)
    assert ids(page) + ids(rest) == expected and "nextCursor" not in rest
    assert json.loads(run(server, "search", "{ span.n = 99 }", "--json").stdout) == {"traces": []}


def test_search_counts_since_back_from_the_end(stored):
    server, traces = stored
    end = min(trace.start for trace in traces) // SECOND + 60
    inside = [trace for trace in traces if trace.start < (end + 1) * SECOND and trace.end >= (end - 30) * SECOND]
    done = run(server, "search", OF_SHOP, "--all", "--end", str(end), "--since", "30s")
    assert inside and listed(done) == plain_sort(inside, "start", "desc")


def test_trace_draws_a_waterfall_with_orphans_and_cycles(stored):
    summary, _, header, *lines = run(stored[0], "trace", TREE.lstrip("0").upper()).stdout.splitlines()
    assert re.fullmatch(rf"trace {TREE}  \S+Z  4s  7 spans", summary)
    labels = [line[18:header.index(" START")].rstrip() for line in lines]
    assert labels == ["cart: GET /cart", "  cart: check", "  cart: load [error]", "    cart: connect",
                      "cart: lost [orphan]", "cart: hen [orphan]", "  cart: egg"]
    bars = [line[header.index("TIMELINE"):] for line in lines]
    assert (bars[0], bars[2], bars[3]) == ("█" * 60, " " * 30 + "█" * 30, " " * 45 + "█" * 15)
    below = run(stored[0], "trace", TREE, "--below", number(2).hex())
    assert len(below.stdout.splitlines()) == 5 and "orphan" not in below.stdout and below.stderr == ""


def test_trace_limits_a_large_trace_and_says_so(stored):
    done = run(stored[0], "trace", DEEP)
    assert "1000 of 5000 spans are shown" in done.stderr
    assert "[999] chain: step [+4000]" in done.stdout.splitlines()[-1]
    whole = run(stored[0], "trace", DEEP, "--limit", "5000").stdout.splitlines()
    assert len(whole) == 5_003 and max(map(len, whole)) <= 140
    resources = json.loads(run(stored[0], "trace", DEEP, "--json").stdout)["trace"]["resourceSpans"]
    assert sum(len(scope["spans"]) for resource in resources for scope in resource["scopeSpans"]) == 5_000


def test_metrics_prints_a_table(stored):
    server, traces = stored
    query = '{ resource.service.name =~ "shop|cart|chain" } | count_over_time() by (resource.service.name)'
    counts = [["chain", "5000"], ["shop", str(sum(len(trace.spans) for trace in traces))], ["cart", "7"]]
    rows = [line.split() for line in run(server, "metrics", query).stdout.splitlines()]
    assert rows == [["resource.service.name", "VALUE"], *counts]
    header, *rows = [line.split() for line in run(server, "metrics", query, "--step", "5m").stdout.splitlines()]
    assert header == ["resource.service.name", "TIME", "VALUE"]
    for service, count in counts:
        assert sum(int(value) for name, _, value in rows if name == service) == int(count)
    series = json.loads(run(server, "metrics", query, "--json", "--since", "30m").stdout)["series"]
    assert sorted(one["value"] for one in series) == sorted(int(count) for _, count in counts)
    assert run(server, "metrics", query, "--since", "1m").stderr == "clew: no series match\n"


@pytest.mark.parametrize("command", [["search", '{ span.odd != "" } | select(name)'], ["trace", ODD],
                                     ["metrics", '{ span.odd != "" } | count_over_time() by (span.odd)']])
def test_control_characters_do_not_reach_the_terminal(stored, command):
    text, as_json = run(stored[0], *command).stdout, run(stored[0], *command, "--json").stdout
    assert ESCAPED in text
    assert not set(text + as_json) & set("\x1b\x9b\u202e")
    assert json.dumps(HOSTILE) in json.dumps(json.loads(as_json))


@pytest.mark.parametrize(("arguments", "code", "cause"), [
    (["search", "{ span.a = }"], 2, "col"),
    (["search", "{} | rate()"], 2, "use `clew metrics`"),
    (["search", "--cursor", "x"], 2, "invalid cursor: it is damaged"),
    (["search", "--limit", "0"], 2, "--limit"),
    (["search", "--end", "1767225600"], 2, "--since"),
    (["search", "--start", "yesterday"], 2, "--start"),
    (["metrics", "{}"], 2, "use `clew search`"),
    (["trace", "../x"], 2, "invalid value"),
    (["trace", "ff"], 1, "trace not found"),
    (["trace", "ff", "--json"], 1, "trace not found"),
    (["trace", TREE, "--below", "ff" * 8], 1, "has no span"),
])
def test_errors_name_their_cause(stored, arguments, code, cause):
    done = run(stored[0], *arguments, code=code)
    assert cause in done.stderr and done.stdout == ""


def test_a_server_that_does_not_listen_is_named():
    [port] = free_ports(1)
    done = run_clew("search", "--url", f"http://127.0.0.1:{port}")
    assert done.returncode == 1 and f"127.0.0.1:{port}" in done.stderr


@pytest.mark.parametrize("command", [["search", "--all"], ["trace", DEEP], ["metrics", "{} | rate()", "--json"]])
def test_a_closed_pipe_ends_a_command_quietly(stored, command):
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as pipe:
        done = subprocess.run([BINARY, *command, "--url", stored[0].url], stdout=pipe, stderr=subprocess.PIPE,
                              env=clean_env(), timeout=60, check=False)
    assert (done.returncode, done.stderr) == (0, b"")


@contextlib.contextmanager
def mock_api(body, may_respond=None):
    """Yields its URL and the headers of the requests so far."""
    requests = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.headers)
            if may_respond:
                may_respond.wait(60)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", requests
        finally:
            server.shutdown()


@pytest.mark.parametrize("command", [["search"], ["search", "--json"], ["trace", "1"], ["metrics", "{} | rate()"]])
def test_a_partial_result_has_a_warning_and_its_own_exit_code(command):
    spans = {name: [] for name in ("id", "parent", "hidden", "service", "name", "kind", "status", "start", "duration")}
    outline = {"traceID": "1", "startTimeUnixNano": "0", "durationNanos": 0, "spanCount": 0, "services": [],
               "names": [], "spans": spans, "events": {"span": [], "name": [], "time": []}, "links": []}
    body = {"traces": [], "series": [], **outline, "status": "PARTIAL", "message": "shard 3 is missing"}
    with mock_api(body) as (url, requests):
        done = run_clew(*command, "--url", url, "--tenant", "team-a", env={"CLEW_TOKEN": "t"})
    assert done.returncode == 3 and "warning: the result is partial: shard 3 is missing" in done.stderr
    assert (requests[0]["X-Scope-OrgID"], requests[0]["Authorization"]) == ("team-a", "Bearer t")
    assert "--json" not in command or json.loads(done.stdout)["status"] == "PARTIAL"


@pytest.mark.parametrize("command", [["search"], ["metrics", "{} | rate()"], ["errors"], ["changes"], ["diagnose"]])
def test_json_passes_on_the_fields_of_newer_servers(command):
    trace = {"traceID": "1", "startTimeUnixNano": "1", "novel": "\x9b"}
    with mock_api({"traces": [trace], "series": []}) as (url, _):
        printed = run_clew(*command, "--json", "--url", url).stdout
    assert json.loads(printed)["traces"] == [trace] and "\x9b" not in printed


def test_a_terminal_shows_progress_while_the_server_works():
    may_respond, (screen, terminal), shown = threading.Event(), pty.openpty(), b""
    with mock_api({"traces": []}, may_respond) as (url, _), open(screen, "rb", 0), open(terminal, "wb", 0):
        process = subprocess.Popen([BINARY, "search", "--json", "--url", url], stdout=subprocess.PIPE,
                                   stderr=terminal, env=clean_env({"TERM": "xterm"}))
        while b"searching" not in shown and select.select([screen], [], [], 30)[0]:
            shown += os.read(screen, 4096)
        may_respond.set()
        output, _ = process.communicate(timeout=60)
    assert b"searching" in shown and json.loads(output) == {"traces": []}
