"""Commands say what happened: in their text, in their exit code, and without harm to a terminal."""

import contextlib
import json
import os
import pty
import subprocess
import tty

import pytest

import damage
import trace_files
from harness import BINARY, clean_env, http, run_checked, run_clew
from ledger import Ledger, request, span

HOSTILE = "a\x1b[2J\x9b\u202eb"


def test_a_deletion_counts_only_the_traces_that_are_stored(clew):
    server, stored, unknown = clew(), "ab" * 16, "cd" * 16
    assert Ledger(server).send(request([span(bytes.fromhex(stored), b"\x01" * 8)]))

    def delete(*ids, options=()):
        done = run_checked("delete", "--url", server.url, *options, *(f"--trace-id={each}" for each in ids))
        return [line for line in done.stdout.splitlines() if not line.startswith("deletion ")]

    assert delete(unknown) == ["deleted 0 traces:", "not found: 1 trace"]
    assert delete(stored, unknown, stored, options=["--dry-run"]) == [
        "would delete 1 trace:", f"  {stored}", "not found: 1 trace"]
    assert delete(stored) == ["deleted 1 trace:", f"  {stored}"]
    assert delete(stored) == ["deleted 0 traces:", "not found: 1 trace"]


def test_every_report_on_a_missing_block_exits_with_3(clew):
    server, _, _, second = damage.two_blocks(clew)
    damage.deleted(second)
    server.start()
    commands = [["errors"], ["diagnose"], ["usage"], ["changes"], ["operations", "--service=shop"]]
    for command in [*commands, *([*each, "--json"] for each in commands), ["explain", "{}"]]:
        done = run_clew(*command, "--url", server.url)
        assert "PARTIAL" in done.stdout, done
        assert done.returncode == 3 and "warning: the result is partial" in done.stderr, done


def test_checks_fail_as_long_as_a_damaged_block_is_quarantined(clew):
    server, _, _, second = damage.two_blocks(clew)
    damage.flip(second, [10])
    server.start()
    where = ["--addr", server.rpc_addr, "--data-dir", str(server.data)]
    repair = ["fsck", "--verify", "--repair"]
    for command in (repair, repair, ["fsck", "--verify"], ["fsck"], ["block", "verify"]):
        done = run_clew(*command, *where)
        assert done.returncode == 1 and second.name in done.stdout, done


def on_terminal(*arguments):
    """What a command writes to a terminal."""
    reader, terminal = pty.openpty()
    tty.setraw(terminal)
    with subprocess.Popen([BINARY, *arguments], stdout=terminal, env=clean_env()) as process:
        os.close(terminal)
        shown = b""
        # Linux reports the end of a terminal as an error.
        with contextlib.suppress(OSError):
            while chunk := os.read(reader, 4096):
                shown += chunk
    os.close(reader)
    assert process.returncode == 0
    return shown.decode()


def test_exports_are_escaped_on_a_terminal_and_only_there(clew):
    server = clew()
    assert Ledger(server).send(request([span(b"\x01" * 16, b"\x01" * 8, name=HOSTILE)]))
    server.flush()
    [block] = json.loads(run_clew("block", "list", "--json", "--addr", server.rpc_addr).stdout)
    export = ["export", "{}", "--url", server.url]
    for command in ([*export, "--format=csv"], [*export, "--format=csv", "--output=/dev/stdout"], export,
                    ["block", "export", block["object"], "--addr", server.rpc_addr, "--data-dir", str(server.data)]):
        assert r"a\u001b[2J\u009b\u202eb" in on_terminal(*command), command
    assert json.loads(on_terminal(*export))["name"] == HOSTILE
    assert HOSTILE in run_clew(*export, "--format=csv").stdout


@pytest.mark.parametrize(("state", "warnings"), [
    ({"timed_out": False, "_shards": {"total": 2, "failed": 0}}, []),
    ({"timed_out": True, "_shards": {"total": 2, "failed": 0}}, ["partial"]),
    ({"timed_out": False, "_shards": {"total": 2, "failed": 1}}, ["partial"]),
    ({"terminated_early": True}, ["partial"]),
])
def test_an_incomplete_search_of_elasticsearch_is_imported_with_a_warning(server, state, warnings):
    whole = trace_files.jaeger("ef" * 16)["data"][0]
    hits = [{"_source": {**each, "process": whole["processes"][each["processID"]]}} for each in whole["spans"]]
    body = json.dumps({**state, "hits": {"hits": hits}}).encode()
    report = http("POST", f"{server.url}/api/import", body, server.headers).json()
    assert (report["spans"], report["skipped"]) == (len(hits), [])
    assert [each["reason"] for each in report["warnings"]] == warnings
