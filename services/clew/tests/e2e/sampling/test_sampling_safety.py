"""Sampling keeps what the rules ask for, and not much more: across time windows, in any order of rules,
with IDs in names, and within a budget."""

import json
import string
import time

import pytest

import ledger as books
from compaction import blocks, wait_for
from harness import http, run_clew
from ledger import Ledger

WINDOW = 3
SETTINGS = ["trace_horizon=2s", f"compactor.window={WINDOW}s",
            "compactor.settle=1s", "compactor.poll_interval=200ms", "compactor.cpu_share=1"]
ERRORS = "keep all when { status = error }"
ROOT, CHILD = b"\x01" * 8, b"\x02" * 8


def set_rules(server, *rules, **more):
    """Tests set the rules last, so that nothing depends on how fast they send."""
    answer = http("PUT", f"{server.url}/api/sampling", body=json.dumps({"rules": rules, **more}).encode())
    assert answer.status == 200, answer
    return answer.json()


def new_ids(ledger, count):
    return [ledger.random.randbytes(16) for _ in range(count)]


def send(ledger, spans):
    assert ledger.send(books.request(spans), timeout=60)


def found(server, query="{}"):
    return {bytes.fromhex(trace) for trace in server.found_ids(query, limit=10_000)}


def pass_window():
    """Waits until what is flushed next is in another window, and beyond the horizon."""
    began = time.time()
    wait_for(lambda: time.time() > began + WINDOW, "the window is over")


def judged(server):
    return server.metric("clew_compactor_sampled_traces_total")


def wait_until_gone(server, traces):
    wait_for(lambda: not found(server) & set(traces), "what no rule keeps goes")


@pytest.mark.parametrize("shards, keep, root_first, flushed", [
    (1, ERRORS, True, True),
    (4, "keep all when { name = `root` } && { status = error }", False, True),
    (2, ERRORS, True, False),
], ids=["by-trace-tables", "by-spans-root-last", "later-part-in-the-head"])
def test_a_trace_that_continues_in_another_window_is_judged_as_a_whole(clew, shards, keep, root_first, flushed):
    server = clew(*SETTINGS, f"metastore.shards={shards}")
    ledger = Ledger(server)
    fails_first, fails_later, fine = new_ids(ledger, 30), new_ids(ledger, 30), new_ids(ledger, 300)
    failed = set(fails_first + fails_later)

    def send_part(is_root, failing):
        span_id, parent, name = (ROOT, b"", "root") if is_root else (CHILD, ROOT, "consumer")
        send(ledger, [books.span(trace, span_id, parent, name=name, status=2 * (trace in failing))
                      for trace in fails_first + fails_later + fine])

    send_part(root_first, fails_first)
    server.flush()
    pass_window()
    send_part(not root_first, fails_later)
    if flushed:
        server.flush()
    set_rules(server, keep, "keep 10% after 5s")
    # Both parts of what goes are counted, and one part of what stays.
    wait_for(lambda: judged(server) + len(found(server)) == 2 * 360, "all parts are judged")
    wait_for(lambda: found(server, "{ name = `root` }") == found(server, "{ name = `consumer` }"), "no halves")
    left = found(server)
    assert failed <= left and 10 <= len(left - failed) <= 60, len(left)
    for trace in left:
        assert set(server.trace_spans(trace.hex())) == {ROOT.hex(), CHILD.hex()}


def test_a_trace_that_a_window_divides_is_thinned_out(clew):
    server = clew(*SETTINGS)
    ledger, began = Ledger(server), time.time_ns()
    traces = new_ids(ledger, 50)
    send(ledger, [books.span(trace, ROOT, start=began) for trace in traces])
    server.flush()
    window = time.time() // WINDOW
    wait_for(lambda: time.time() // WINDOW > window, "the next window begins")
    send(ledger, [books.span(trace, CHILD, ROOT, start=began, status=2 * (trace == traces[0])) for trace in traces])
    server.flush()
    set_rules(server, ERRORS, "keep none after 5s")
    wait_until_gone(server, traces[1:])
    assert set(server.trace_spans(traces[0].hex())) == {ROOT.hex(), CHILD.hex()}


def test_keep_all_at_the_end_is_an_exception(clew, tmp_path):
    rules = ["keep none after 5s", ERRORS]
    setting = f"compactor.sampling.rules={json.dumps(rules)}"
    server = clew(*SETTINGS, setting)
    ledger = Ledger(server)
    failed, fine = new_ids(ledger, 20), new_ids(ledger, 20)
    send(ledger, [books.span(trace, ROOT, status=2 * (trace in failed)) for trace in failed + fine])
    server.flush()
    wait_until_gone(server, fine)
    assert found(server) == set(failed)

    warning = "would have no effect where it stands"
    assert warning in server.log_text()
    shown = run_clew("config", "--set", setting.replace("5s", "6h"))
    assert shown.returncode == 0 and warning in shown.stderr, shown
    file = tmp_path / "rules.txt"
    file.write_text("\n".join(rules))
    tried = run_clew("sampling", "try", str(file), "--addr", server.rpc_addr, "--data-dir", str(server.data))
    assert warning in tried.stderr and "5s\t100.0%" in tried.stdout, tried
    answer = set_rules(server, *rules)
    assert answer["rules"] == rules and warning in answer["warnings"][0], answer
    assert server.get("/api/sampling").json() == answer
    assert "warnings" not in set_rules(server, *reversed(rules), warnings=answer["warnings"])


def test_ids_in_names_do_not_make_requests_rare(clew):
    server = clew(*SETTINGS, "metastore.shards=2")
    ledger = Ledger(server)

    def word():
        return "".join(ledger.random.choices(string.ascii_lowercase, k=9))

    names = {
        "numbered": [f"GET /user/{8000 + at}" for at in range(1_000)],
        "lettered": [f"GET /team/{word()}" for _ in range(2_000)],
        "rare": [f"POST /admin/{word()}" for _ in range(50)],
    }
    spans = {kind: [books.span(ledger.random.randbytes(16), ROOT, name=name) for name in of_kind]
             for kind, of_kind in names.items()}
    # A sender repeats the rare ones, after the first copies were flushed.
    for kinds in (list(spans), ["rare"]):
        send(ledger, [span for kind in kinds for span in spans[kind]])
        server.flush()
    set_rules(server, "keep 1% after 5s")
    wait_for(lambda: judged(server) >= 3_050 and len(found(server)) < 400, "the floor keeps few")
    left = found(server)
    kept = {kind: sum(span.trace_id in left for span in of_kind) for kind, of_kind in spans.items()}
    assert kept["rare"] == 50 and 1 <= kept["numbered"] <= 25 and kept["lettered"] >= 100, kept


@pytest.mark.parametrize("part", [0.25, 2])
def test_a_burst_is_judged_by_the_bytes_of_its_own_day(clew, part):
    server = clew(*SETTINGS, "metastore.shards=2")
    ledger = Ledger(server)

    def send_traces(count):
        traces = new_ids(ledger, count)
        send(ledger, [books.span(trace, ROOT, note=ledger.random.randbytes(100).hex()) for trace in traces])
        server.flush()
        return set(traces)

    burst = send_traces(2_000)
    pass_window()
    night = send_traces(400)
    budget = int(part * sum(block["bytes"] for block in blocks(server)))
    set_rules(server, "keep some after 5s", bytes_per_day=f"{budget // 1024}KiB")
    wait_for(lambda: judged(server) >= 2_400 and server.metric("clew_compactor_jobs_running") == 0, "all is judged")
    if part > 1:
        assert found(server) == burst | night
        return
    wait_for(lambda: len(found(server) & night) < 200, "the night is thinned out, too")
    assert 400 <= len(found(server) & burst) <= 600
    assert sum(block["bytes"] for block in blocks(server)) < 1.25 * budget
