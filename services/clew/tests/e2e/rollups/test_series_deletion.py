"""Names that only rollups still have can be deleted, and a deletion does not keep what it was meant to remove."""

import time

from compaction import FAST, blocks, command, files_with, wait_for, wait_for_deletions
from harness import http, run_clew
from ledger import Ledger, request, span
from span_counts import counted

NAME = "GET /user/jo@example.org"
SAMPLING = ["trace_horizon=2s", "compactor.window=1s", "compactor.sampling.traces_per_hour_min=0",
            'compactor.sampling.rules=["keep all when { status = error }", "keep none after 4s"]']


def start(clew, *settings):
    server = clew(*FAST, *settings)
    return server, Ledger(server)


def send(ledger, count, service="shop", **fields):
    spans = [span(ledger.random.randbytes(16), ledger.random.randbytes(8), **fields) for _ in range(count)]
    assert ledger.send(request(spans, service))


def label_values(server, label):
    return server.get(f"/prometheus/api/v1/label/{label}/values", start=int(time.time()) - 3 * 3_600).json()["data"]


def count_by_name(server):
    minute = int(time.time()) // 60 * 60
    answer = server.get("/api/metrics/query_range", q="{} | count_over_time() by (name) with(exemplars=false)",
                        start=minute - 600, end=minute + 120, step=60).json()
    return {series["labels"][0]["value"]["stringValue"]: sum(sample.get("value", 0) for sample in series["samples"])
            for series in answer["series"]}


def delete(server, *arguments):
    return run_clew("delete", "--url", server.url, *arguments)


def find_on_disk(server, text):
    """Files with the text, and the log."""
    return files_with(text, server.data) + ([server.log] if text in server.log_text() else [])


def test_the_name_of_sampled_traces_is_deleted_and_totals_stay(clew):
    server, ledger = start(clew, *SAMPLING, "compactor.deletion_delay=1h")
    send(ledger, 7, name=NAME)
    send(ledger, 2, name=NAME, status=2)
    send(ledger, 3, name="GET /", status=2)
    server.flush()
    wait_for(lambda: len(server.found_ids("{}", limit=100)) == 5, "sampling")
    assert count_by_name(server) == {NAME: 9, "GET /": 3}

    refused = delete(server, "--series", NAME)
    assert refused.returncode == 1 and "409" in refused.stderr and "--with-traces" in refused.stderr, refused
    would = delete(server, "--series", NAME, "--with-traces", "--dry-run")
    assert "would delete 5 series" in would.stdout and "would delete 2 traces" in would.stdout, would
    assert "would delete 0 series" in delete(server, "--series", "GET /user/jo", "--dry-run").stdout
    assert label_values(server, "span_name") == ["GET /", NAME]

    done = delete(server, "--series", NAME, "--with-traces")
    assert done.returncode == 0 and "deleted 2 traces" in done.stdout, done

    def check():
        assert label_values(server, "span_name") == ["<deleted>", "GET /"]
        assert count_by_name(server) == {"<deleted>": 7, "GET /": 3}
        assert counted(server) == 10
    # First queries hide the name. Once the deletion is done, they show the bucket as it is.
    check()
    assert not any(deletion["done"] for deletion in server.get("/api/deletions").json()["deletions"])
    server.kill9()
    server.settings.remove("compactor.deletion_delay=1h")
    server.start()
    wait_for_deletions(server)
    check()
    assert "(series)" in delete(server, "--list").stdout


def test_names_are_deleted_where_only_rollups_are_left(clew):
    server, ledger = start(clew, "compactor.window=1s", "ingester.replace_ids=true")
    long_name = "é" * 127 + "€ and more"
    send(ledger, 4, name="GET /jo/8123")
    send(ledger, 2, name=long_name)
    send(ledger, 3, name="query", kind=3, db__name="db-of-jo")
    send(ledger, 1, service="laptop-of-jo", name="GET /jo/me")
    names = [f"--series={name}" for name in ("GET /jo/*", long_name, "db-of-jo", "laptop-of-jo")]
    for name, traces in zip(names, (4, 2, 3, 1), strict=True):
        assert f"would delete {traces} trace" in delete(server, name, "--dry-run").stdout, name
    server.flush()
    assert command(server, "tenant", "set", "single-tenant", "--retention", "1s").returncode == 0
    wait_for(lambda: blocks(server) and all(block["spans"] == 0 for block in blocks(server)), "only rollups")
    assert "db-of-jo" in label_values(server, "server")
    done = delete(server, *names)
    assert done.returncode == 0, done
    wait_for_deletions(server)
    assert label_values(server, "span_name") == ["<deleted>", "GET /jo/me", "query"]
    assert label_values(server, "service") == ["<deleted>", "shop"]
    assert "db-of-jo" not in label_values(server, "server")
    assert counted(server) == 10


def test_what_a_deletion_looks_for_is_stored_nowhere(clew):
    server, ledger = start(clew)
    send(ledger, 1, user="someone")
    assert "deleted 1 trace" in delete(server, "--query", '{ span.user != "kim@example.org" }').stdout
    assert delete(server, "--series", "kim@example.org").returncode == 0
    assert command(server, "catalog", "backup").returncode == 0
    listed = server.get("/api/deletions").json()["deletions"]
    assert [(each["query"], each["seriesNames"]) for each in listed] == [("", 1), ("{ span.user != ? }", 0)]
    assert find_on_disk(server, "span.user != ") and not find_on_disk(server, "kim@example.org")


def test_a_deletion_of_series_is_guarded(clew):
    server = clew("querier.deletions_enabled=false")
    send(Ledger(server), 1, name="a")
    assert http("POST", f"{server.url}/api/deletions?series=a&withTraces=true").status == 403
    assert len(server.found_ids("{}")) == 1


def test_an_unclear_deletion_of_series_is_refused(clew):
    server, _ = start(clew)
    for parameters in ("series=", "series=%3Cdeleted%3E", "series=a&q={}", "series=a&start=1", "series=a&withTraces=1",
                       "series=a&dryrun=true", "series=a&traceID=1", "q={}&withTraces=true", "series=a&" * 101):
        assert http("POST", f"{server.url}/api/deletions?{parameters}").status == 400, parameters
    assert http("POST", f"{server.url}/api/deletions?dryRun=false", b"series=a&dryRun=true").status == 400
    assert server.get("/api/deletions").json()["deletions"] == []


def test_a_name_that_was_made_from_attributes_finds_its_traces(clew):
    server, ledger = start(clew)
    send(ledger, 3, name="GET", http__request__method="GET", http__route="/user/jo@example.org")
    send(ledger, 2, name="GET", http__request__method="GET", http__route="/")
    server.flush()
    done = delete(server, "--series", NAME, "--with-traces")
    assert done.returncode == 0 and "deleted 3 traces" in done.stdout, done
    wait_for_deletions(server)
    assert len(server.found_ids("{}")) == 2 and NAME not in label_values(server, "span_name")


def test_the_keys_of_a_deleted_trace_go_too(clew):
    server, ledger = start(clew, "querier.merge_rollups_above=1")
    key, trace = "acl.jo@example.org", ledger.random.randbytes(16)
    send(ledger, 5, name="GET /", tier="gold")
    assert ledger.send(request([span(trace, trace[:8], **{key: "x" * 5_000})]))
    server.flush()

    def places():
        responses = {"usage": server.get("/api/usage", end=int(time.time()) + 60), "metrics": server.get("/metrics")}
        return [name for name, response in responses.items() if key in response.text]
    assert places() == ["usage", "metrics"]
    assert delete(server, "--trace-id", trace.hex()).returncode == 0
    wait_for_deletions(server)
    wait_for(lambda: places() == [], "the key is gone", timeout=30)
    assert "tier" in server.get("/api/usage", end=int(time.time()) + 60).text
