"""All commands, and all routes, read time ranges, servers and tenants alike."""

import json
import re
import time
from datetime import datetime

import pytest

from cluster import wait_until
from harness import http, run_checked, run_clew
from ledger import SECOND, Ledger, request, span

COUNT = "{} | count_over_time()"
# The minutes before now at which traces fail. The ranges of the tests have those in the middle.
AGES = [200, 125, 120, 115, 30]
INSIDE = [125, 120, 115]
REPORTS = [["errors"], ["changes"], ["diagnose"]]
LISTS = [["search"], ["export", "{}"], ["delete", "--query", "{}", "--dry-run"]]
WITH_RANGE = [*REPORTS, *LISTS, ["metrics", COUNT], ["explain", "{}"]]


def trace_id(age):
    return f"ab{age:030x}"


def clock(seconds):
    return time.strftime("%H:%M", time.gmtime(seconds))


def ages_in(text):
    return [age for age in AGES if trace_id(age) in text]


def tenant_of(server):
    return server.headers["x-scope-orgid"]


def run(server, *arguments, code=0):
    return run_checked(*arguments, env={"CLEW_URL": server.url, "CLEW_TENANT": tenant_of(server)}, code=code)


@pytest.fixture
def now(server):
    """Sends the traces, and returns the minute that their ages count from."""
    minute = int(time.time()) // 60 * 60
    assert Ledger(server).send(request([
        span(bytes.fromhex(trace_id(age)), b"a" * 8, start=(minute - age * 60) * SECOND, status=2) for age in AGES]))
    return minute


@pytest.fixture
def trace_file(tmp_path):
    path = tmp_path / "zipkin.json"
    path.write_text(json.dumps([{"traceId": "c" * 32, "id": "c" * 16, "timestamp": time.time_ns() // 1000}]))
    return str(path)


def spellings(now):
    """The range from 150 to 90 minutes ago."""
    start, end = now - 150 * 60, now - 90 * 60
    return [{"since": "1h", "end": end}, {"start": "now-150m", "end": "now-90m"}, {"since": "1h", "end": "-90m"},
            {"start": clock(start), "end": clock(end)}, {"start": start, "end": clock(end + 7_200) + "+02:00"}]


@pytest.mark.parametrize("command", WITH_RANGE, ids=lambda command: command[0])
def test_commands_take_every_form_of_a_range(server, now, command):
    for given in [*spellings(now), {"start": clock(now - 150 * 60), "since": "1h"}]:
        options = [word for name, value in given.items() for word in (f"--{name}", str(value))]
        if command in REPORTS:
            report = json.loads(run(server, *command, *options, "--json").stdout)
            start, end = (datetime.fromisoformat(report[name]).timestamp() for name in ("start", "end"))
            assert now <= start + 150 * 60 <= time.time() and end - start in (3_600, 3_660), given
        elif command in LISTS:
            assert ages_in(run(server, *command, *options).stdout) == INSIDE, given
        else:
            assert re.search(r"\s3( traces)?$", run(server, *command, *options).stdout), given


def test_routes_take_every_form_of_a_range(server, now):
    for given in spellings(now):
        for path in ("/api/search", "/api/export", "/api/errors"):
            assert ages_in(server.get(path, q="{}", **given).text) == INSIDE, (path, given)
        assert server.get("/api/metrics/query", q=COUNT, **given).json()["series"][0]["value"] == 3, given
        assert server.get("/api/search/tag/service.name/values", **given).json()["tagValues"] == ["shop"], given
        times = server.get("/prometheus/api/v1/query_range", query="vector(1)", step="1h", **given).json()
        (first, _), _ = times["data"]["result"][0]["values"]
        assert now <= first + 150 * 60 <= time.time(), given
    assert ages_in(server.get("/api/search", q="{}", start="now-1h").text) == [30]
    assert ages_in(server.get("/api/search", q="{}", since="1h", start=1, end=2).text) == [30]


@pytest.mark.parametrize("command", WITH_RANGE, ids=lambda command: command[0])
def test_commands_name_what_is_wrong_with_a_range(server, command):
    for options, cause in [(["--start", "soon"], "now-1h"), (["--start", ""], "--start"), (["--since", "5"], "--since"),
                           (["--start", "17356896000"], "--start"), (["--start", "1h", "--end", "2h"], "before end")]:
        assert cause in run(server, *command, *options, code=2).stderr
    assert "two of" in run(server, *command, "--start", "2h", "--end", "1h", "--since", "5m", code=2).stderr


@pytest.mark.parametrize("command", REPORTS, ids=lambda command: command[0])
def test_a_report_may_cover_exactly_31_days(server, now, command):
    run(server, *command, "--since", "31d")
    run(server, *command, "--start", "now-2d", "--baseline-start", "now-4d", "--baseline-end", "now-2d")
    if command[0] == "diagnose":
        run(server, *command, "--since", "90d")
    else:
        assert "31 days" in run(server, *command, "--since", "31d1s", code=2).stderr


def test_a_range_may_be_as_long_as_the_limit_of_its_tenant(server, now):
    limit = ["tenant", "limit", tenant_of(server), "--search-range-max", "3h", "--metrics-range-max", "3h"]
    wait_until(lambda: run_clew(*limit, "--addr", server.rpc_addr).returncode == 0, "the feature level")
    wait_until(lambda: server.get("/api/search", q="{}", since="3h1s").status == 400, "the limit")
    for command in WITH_RANGE:
        for options in (["--start", "now-3h"], ["--since", "3h", "--end", "now-1m"]):
            run(server, *command, *options)
    headers = {**server.headers, "Content-Type": "application/json", "Accept": "application/json, text/event-stream"}
    for tool, arguments in [("search_traces", {}), ("error_groups", {}), ("diagnose", {}), ("changes", {}),
                            ("service_health", {}), ("dependencies", {}), ("metrics", {"query": COUNT})]:
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call",
                "params": {"name": tool, "arguments": {**arguments, "start": "3h"}}}
        result = http("POST", f"{server.url}/api/mcp", json.dumps(call).encode(), headers).json()["result"]
        assert not result.get("isError"), (tool, result)


def test_a_relative_range_stays_in_place_between_pages(server, now):
    for given in spellings(now):
        first = server.get("/api/search", q="{}", sort="start", limit=1, **given).json()
        assert ages_in(server.get("/api/search", q="{}", cursor=first["nextCursor"], **given).text) == INSIDE[:2]
        search = ["search", *(f"--{name}={value}" for name, value in given.items())]
        hint = run(server, *search, "--limit", "1").stderr.partition("for the next page, add ")[2].split()
        assert ages_in(run(server, *search, *hint).stdout) == INSIDE[:2]


def test_options_override_variables(server, now):
    wrong = {"CLEW_URL": "nowhere", "CLEW_TENANT": "other"}
    assert ages_in(run_clew("search", "--url", server.url, "--tenant", tenant_of(server), env=wrong).stdout) == AGES
    assert "CLEW_URL" in run_clew("search", env=wrong).stderr
    assert "select a tenant" in run_clew("search", "--url", server.url, env={"CLEW_TENANT": ""}).stderr
    settings = run_clew("config", env=wrong)
    assert (settings.returncode, settings.stderr) == (0, "")


def test_commands_without_a_range_read_the_variables(server, trace_file):
    run(server, "import", trace_file)
    run(server, "trace", "c" * 32)
    run(server, "health")
    run(server, "probe", "--once", "--otlp-url", f"http://{server.otlp_grpc}")
    assert "there is no SLO" in run(server, "slo", "check", "none", code=3).stderr


def test_deletions_name_what_they_take_from_the_environment(server, now):
    assert f"CLEW_URL={server.url}" in run(server, "tenant", "remove", tenant_of(server) + "-other").stderr
    assert "query" in run(server, "delete", "--trace-id", trace_id(200), "--since", "1h", code=1).stderr
    assert f"CLEW_TENANT={tenant_of(server)}" in run(server, "delete", "--query", "{}", "--since", "1h").stderr
    wait_until(lambda: ages_in(run(server, "search").stdout) == AGES[:-1], "the deletion")


def ports_except(server, *right):
    ports = {"http_addr": server.http_port, "rpc_addr": server.rpc_port, "otlp_grpc_addr": server.grpc_port,
             "otlp_http_addr": server.otlp_http_port}
    return [(setting, f"http://{server.host}:{port}") for setting, port in ports.items() if setting not in right]


def test_commands_of_the_query_api_name_their_port(server, trace_file):
    others = [["trace", "1"], ["health"], ["import", trace_file], ["tenant", "remove", "none"], ["slo", "check", "a"]]
    for setting, url in ports_except(server, "http_addr"):
        for command in WITH_RANGE + others:
            error = run(server, *command, "--url", url, code=3 if command[0] == "slo" else 1).stderr
            assert f"server's {setting}, but --url needs the query API (http_addr, port 3200" in error, command


def test_commands_of_the_internal_port_name_it(server):
    commands = [["cluster", "status"], ["cluster", "drain", "none"], ["tenant", "list"], ["block", "list"],
                ["catalog", "gaps"], ["fsck", "--data-dir", server.data], ["analyse", "--data-dir", server.data],
                ["sampling", "why", "1", "--data-dir", server.data]]
    for setting, url in ports_except(server, "rpc_addr"):
        for command in commands:
            error = run(server, *command, "--addr", url, code=1).stderr
            assert f"server's {setting}, but --addr needs the internal port (rpc_addr, port 9095" in error, command


def test_commands_that_send_otlp_name_their_port(server, trace_file):
    for setting, url in ports_except(server, "otlp_grpc_addr", "otlp_http_addr"):
        for command in (["import", trace_file], ["probe", "--once"]):
            error = run(server, *command, "--otlp-url", url, code=1).stderr
            assert f"server's {setting}, but --otlp-url needs OTLP over HTTP (otlp_http_addr, port 4318" in error


@pytest.mark.parametrize("flag", ["--help", "-h", "help"])
def test_help_lists_the_commands_in_groups(flag):
    sections = dict(re.findall(r"^(\w.*):\n((?:  .*\n)+)", run_clew(flag).stdout, re.MULTILINE))
    listed = re.findall(r"^  (\S+) +\w", sections["Investigate"], re.MULTILINE)
    assert listed == ["incidents", "mute", "receivers", "diagnose", "operations", "errors", "changes", "llm-usage",
                      "slo"]
    assert "--version" in sections["Options"] and "Commands" not in sections
