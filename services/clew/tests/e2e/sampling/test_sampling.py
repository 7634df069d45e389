"""Traces are thinned out with age: each stays as a whole or goes as a whole, and counts stay right."""

import json
import time

import ledger as books
from cluster import wait_rounds
from harness import http, run_checked, run_clew
from ledger import Ledger
from compaction import FAST, settle, wait_for
from sampling import counted, sampled

RULES = [
    "keep all when { status = error }",
    "keep all when { span.vip = true } >> { name = `last` }",
    "keep 10% after 4s",
]


def send(ledger, number, count, name="GET /", **last):
    """Traces of three spans; the last span has the given status and attributes."""
    ids = []
    for at in range(count):
        trace = bytes([number, len(name)]) + ledger.random.randbytes(14)
        root, middle, leaf = (bytes([number, at, part] + [1] * 5) for part in range(3))
        assert ledger.send(books.request([
            books.span(trace, root, name=name, vip=bool(last.get("vip"))),
            books.span(trace, middle, parent=root, name="middle"),
            books.span(trace, leaf, parent=middle, name="last", status=last.get("status", 0)),
        ]))
        ids.append(trace.hex())
    return ids


def test_what_rules_keep_stays_whole_and_the_rest_is_thinned_out(clew):
    server = clew(*sampled(*RULES))
    ledger = Ledger(server)
    kept, others, rare = [], [], []
    for number in range(3):
        kept += send(ledger, number, 4, status=2)
        kept += send(ledger, number + 10, 4, vip=True)
        others += send(ledger, number + 20, 60)
        rare += send(ledger, number + 30, 1, name="GET /rare")
        server.flush()
    everything = sum(map(len, ledger.acked.values()))
    assert counted(server, "{} | count_over_time()") == everything
    wait_for(lambda: server.metric("clew_compactor_sampled_traces_total") > 0, "traces are judged")
    settle(server)
    for trace in kept:
        assert set(server.trace_spans(trace)) == ledger.acked[trace], trace
    left = [trace for trace in others if server.get(f"/api/traces/{trace}").status == 200]
    assert 2 <= len(left) < 60, len(left)
    for trace in left:
        assert set(server.trace_spans(trace)) == ledger.acked[trace], trace
    assert sum(server.get(f"/api/traces/{trace}").status == 200 for trace in rare) >= 2
    # Rollups were counted before.
    assert counted(server, "{} | count_over_time()") == everything
    assert counted(server, "{ resource.service.name = `shop` } | count_over_time() by (name)") == everything
    # What only spans tell is an estimate, unless only what is stored shall count.
    query = "{ span.vip = false && name = `GET /` } | count_over_time()"
    stored = counted(server, f"{query} with(extrapolate=false)")
    assert stored == len(left) + 12 and counted(server, query) > stored
    found = server.search("{ span.vip = false && status != error }", limit=1_000)["traces"]
    assert any(trace.get("weight", 1) > 1 for trace in found), found
    for trace in found:
        by_id = server.get(f"/api/v2/traces/{trace['traceID']}")
        assert by_id.json().get("weight") == trace.get("weight"), (trace, by_id)
        assert by_id.headers.get("x-clew-weight") == server.get(f"/api/traces/{trace['traceID']}").headers.get(
            "x-clew-weight") == (str(trace["weight"]) if "weight" in trace else None)
    run_checked("fsck", "--verify", "--data-dir", str(server.data), "--addr", server.rpc_addr)


def test_parts_that_lie_apart_are_judged_together(clew):
    server = clew(*sampled())
    ledger = Ledger(server)
    whole, half = bytes([1] * 16), bytes([2] * 16)
    for number in range(6):
        spans = [books.span(bytes([9, number] * 8), bytes([number + 1] * 8), name="other")]
        if number == 0:
            spans += [books.span(id, b"\x01" * 8, name="first") for id in (whole, half)]
        if number == 4:
            spans += [books.span(whole, b"\x02" * 8, parent=b"\x01" * 8, name="last")]
        assert ledger.send(books.request(spans))
        server.flush()
    # Set last, or on a slow machine the first part is judged before the other is sent.
    rules = {"rules": ["keep all when { name = `first` } && { name = `last` }", "keep none after 4s"]}
    assert http("PUT", f"{server.url}/api/sampling", body=json.dumps(rules).encode()).status == 200
    wait_for(lambda: server.get(f"/api/traces/{half.hex()}").status == 404, "what no rule keeps goes")
    settle(server)
    assert set(server.trace_spans(whole.hex())) == ledger.acked[whole.hex()]
    assert server.found_ids("{}", limit=100) == [whole.hex()]


def test_rules_are_tried_before_they_are_turned_on(clew, tmp_path):
    server = clew(*FAST)
    ledger = Ledger(server)
    failed, others = send(ledger, 1, 3, status=2), send(ledger, 2, 5)
    server.flush()
    rules = tmp_path / "rules.txt"
    rules.write_text("# errors stay\nkeep all when { status = error }\nkeep none after 3h\n")
    where = ["--addr", server.rpc_addr, "--data-dir", str(server.data)]
    tried = run_checked("sampling", "try", str(rules), *where)
    assert "8 traces with 24 spans" in tried.stdout and "3h\t37.5%\t37.5%" in tried.stdout, tried.stdout
    assert all(trace in tried.stdout for trace in failed + others)
    setting = ["--set", 'compactor.sampling.rules=["keep none after 3h"]']
    why = run_clew("sampling", "why", others[0], *where, *setting)
    assert "3h\tgoes\tkeep none after 3h" in why.stdout, why
    missing = run_clew("sampling", "why", "ab" * 16, *where)
    assert missing.returncode == 1 and "there is no trace" in missing.stderr, missing


def test_rules_are_tried_and_proposed_through_the_api(clew, tmp_path):
    own = "keep 90% after 3d for single-tenant except errors"
    server = clew(f"compactor.sampling.rules={json.dumps([own])}")
    ledger = Ledger(server)
    send(ledger, 1, 3, status=2)
    send(ledger, 2, 5)
    rules = tmp_path / "rules.txt"
    rules.write_text("keep all when { status = error } << { name = `none` }\n"
                     "keep all when { name = `middle` } > { status = error }\nkeep none after 3h\n")
    # Nothing is flushed, and the command has no bucket.
    tried = run_clew("sampling", "try", str(rules), "--url", server.url)
    assert "3h 37.5% 37.5% ~38% 3 of 3 0 of 0 3 of 8" in " ".join(tried.stdout.split()), tried
    assert "shop 24 37.5%" in " ".join(tried.stdout.split()) and "can remove traces with errors" in tried.stdout
    current = server.get("/api/sampling/forecast").json()
    assert current["current"] == {"source": "settings", "rules": [own]} and current["keeps_failed_traces"]

    send(ledger, 3, 100, name="GET /healthz")
    proposed = run_clew("sampling", "try", "--target", "50%", "--url", server.url)
    assert 'trace:rootName = "GET /healthz" }' in proposed.stdout and "Every trace with an error stays" in proposed.stdout
    assert server.get("/api/sampling").status == 404
    rules.write_text("keep none after 1h")
    for arguments, cause in [([str(rules), "--url", server.url], "wait at least 2h"),
                             (["--target", "50"], "need the query API"), (["--target", "100"], "invalid target")]:
        refused = run_clew("sampling", "try", *arguments)
        assert refused.returncode != 0 and cause in refused.stderr, refused
    # As in earlier releases, --url may also name the internal port.
    server.flush()
    from_bucket = run_clew("sampling", "try", str(rules), f"--url=http://{server.rpc_addr}", f"--data-dir={server.data}")
    assert "108 traces with 324 spans" in from_bucket.stdout, from_bucket


def test_rules_that_cannot_work_are_refused():
    for rule, reason in [("keep 10%", "such as `after 6h`"), ("keep 10% after 1h", "at least 2h")]:
        refused = run_clew("config", "--set", f"compactor.sampling.rules={json.dumps([rule])}")
        assert refused.returncode != 0, refused
        assert "compactor.sampling.rules" in refused.stderr and reason in refused.stderr, refused


def test_late_spans_follow_their_trace(clew):
    rules = ["keep all when { span.vip = true }", "keep all when { status = error }", "keep none after 4s"]
    server = clew(*sampled(*rules, least=0))
    ledger, began = Ledger(server), time.time_ns()
    [kept], [gone] = send(ledger, 1, 1, vip=True), send(ledger, 2, 1)

    def fill(numbers):
        """Something for compactions to merge."""
        for number in numbers:
            send(ledger, number, 1)
            server.flush()
    fill(range(3, 6))
    wait_for(lambda: server.get(f"/api/traces/{gone}").status == 404, "what no rule keeps goes")
    # By itself, the first of these would go, and the second would stay.
    late = {trace: books.span(bytes.fromhex(trace), b"\x09" * 8, name="late", status=status, start=began)
            for trace, status in ((kept, 0), (gone, 2))}
    assert ledger.send(books.request(list(late.values())))
    assert set(server.trace_spans(gone)) == {"09" * 8}
    fill(range(6, 9))
    wait_for(lambda: server.get(f"/api/traces/{gone}").status == 404, "the late span follows")
    settle(server)
    assert set(server.trace_spans(kept)) == ledger.acked[kept] and len(ledger.acked[kept]) == 4


def test_rules_are_set_while_the_server_runs(clew):
    server = clew(*sampled("keep none after 4s", least=0))

    def ask(method, body=None):
        body = None if body is None else json.dumps(body).encode()
        return http(method, f"{server.url}/api/sampling", body=body)
    assert ask("GET").status == 404
    refused = ask("PUT", {"rules": ["keep none after 1s"]})
    assert refused.status == 400 and "removes traces too early" in refused.text, refused
    everything = {"rules": []}
    assert ask("PUT", everything).json() == ask("GET").json() == everything
    ledger = Ledger(server)
    failed, others = send(ledger, 1, 3, status=2), send(ledger, 2, 3)
    for number in range(3):
        send(ledger, 3 + number, 1)
        server.flush()
    settle(server)
    # Polls are at least 100 ms apart, so these outlast the rule in the settings.
    wait_rounds([server], "lease", 60)
    settle(server)
    # Set by API, no rules are rules, too.
    assert all(server.get(f"/api/traces/{trace}").status == 200 for trace in failed + others)
    rules = {"rules": ["keep all when { status = error }", "keep none after 4s"]}
    assert ask("PUT", rules).json() == rules
    # They are for what was compacted before, and outlive the process.
    server.kill9()
    server.start()
    wait_for(lambda: server.get(f"/api/traces/{others[0]}").status == 404, "new rules are for older traces")
    settle(server)
    assert all(server.get(f"/api/traces/{trace}").status == 200 for trace in failed)
    where = ["--addr", server.rpc_addr, "--data-dir", str(server.data)]
    why = run_clew("sampling", "why", failed[0], *where)
    assert "stays\tkeep all when { status = error }" in why.stdout, why
    assert ask("DELETE").json() == rules
    assert ask("GET").status == ask("DELETE").status == 404


def test_weights_of_senders_count(clew):
    server = clew("querier.query.weight_attribute=SampleRate")
    ledger = Ledger(server)
    traces = {}
    for number, (state, rate) in enumerate([("", None), ("ot=th:c", None), ("ot=th:c", 10), ("a=b,ot=rv:1;th:8", None)]):
        trace = bytes([number + 1] * 16)
        traces[trace.hex()] = rate or {"c": 4, "8": 2}.get(state[-1:], 1)
        span = books.span(trace, b"\x01" * 8, **({} if rate is None else {"SampleRate": rate}))
        span.trace_state = state
        assert ledger.send(books.request([span]))
    everything = sum(traces.values())
    for _ in range(2):
        for query in ("{} | count_over_time()", "{} | count_over_time() with(exemplars=true)"):
            assert counted(server, query) == everything
        assert counted(server, "{} | count_over_time() with(extrapolate=false)") == 4
        found = {trace["traceID"].zfill(32): trace.get("weight", 1) for trace in server.search("{}")["traces"]}
        assert found == traces
        for trace, weight in traces.items():
            assert server.get(f"/api/v2/traces/{trace}").json().get("weight", 1) == weight
        # From memory, then from a block.
        server.flush()


def test_a_forecast_leaves_out_the_rules_of_other_tenants(clew):
    own = "keep 90% after 3d for shop"
    rules = json.dumps([own, "keep none after 2h for other"])
    server = clew("multitenancy_enabled=true", f"compactor.sampling.rules={rules}").as_tenant("shop")
    send(Ledger(server), 1, 3)
    assert server.get("/api/sampling/forecast").json()["current"] == {"source": "settings", "rules": [own]}
