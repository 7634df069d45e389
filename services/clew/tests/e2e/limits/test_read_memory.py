"""What queries hold in memory has a bound, whatever they ask for and however many there are."""

import concurrent.futures
import contextlib
import threading

from cluster import wait_until, when_complete
from harness import http
from ledger import Ledger

MIB = 1 << 20
LARGE = "/api/search?q=%7Bspan.unique.id%21%3Dnil%7D&limit=20000&spss=100"


def send_much(ledger, traces):
    for number in range(traces // 20):
        assert ledger.send(ledger.batch(traces=20, spans=50, number=number), timeout=60)
    # A query waits only seconds for acknowledged spans to be indexed.
    when_complete(lambda: ledger.verify(sample=1))


def test_large_searches_at_once_stay_within_the_budget_while_spans_come_in(clew):
    # On a busy machine, the last searches wait for most of a minute, and would return what they have.
    server = clew("read_memory_max=64MiB", "querier.query_timeout=110s")
    ledger = Ledger(server)
    send_much(ledger, 600)
    server.flush()
    send_much(ledger, 200)
    done, held = threading.Event(), []

    def watch():
        while not done.wait(0.02):
            held.append(server.metric("clew_read_memory_bytes"))

    def go_on_sending():
        number = 1_000
        while not done.is_set():
            assert ledger.send(ledger.batch(number=number), timeout=120)
            number += 1
        return number

    with concurrent.futures.ThreadPoolExecutor(66) as pool:
        watching, sending = pool.submit(watch), pool.submit(go_on_sending)
        asked = [pool.submit(http, "GET", server.url + LARGE, timeout=120) for _ in range(64)]
        answers = [each.result() for each in asked]
        done.set()
        watching.result()
        assert sending.result() > 1_000
    assert {answer.status for answer in answers} <= {200, 429}, answers
    assert not any(answer.headers.get("X-Clew-Partial") for answer in answers)
    found = [answer.json()["traces"] for answer in answers if answer.status == 200]
    assert found and all(len(traces) >= 800 for traces in found)
    for refused in (answer for answer in answers if answer.status == 429):
        assert "spss" in refused.text and int(refused.headers["Retry-After"]) >= 1, refused
    assert MIB < max(held) <= 64 * MIB, max(held)
    # All of it is given back, also by clients that went away.
    with contextlib.suppress(OSError):
        http("GET", server.url + LARGE, timeout=0.05)
    assert server.found_ids("{}", limit=5)
    wait_until(lambda: server.metric("clew_read_memory_bytes") == 0, "all memory is given back")
    ledger.verify(sample=20)


def test_an_answer_that_cannot_fit_is_refused_with_advice(clew):
    server = clew("read_memory_max=32MiB")
    ledger = Ledger(server)
    send_much(ledger, 1_600)
    answer = server.get(LARGE)
    assert answer.status == 400 and "smaller limit or spss" in answer.text, answer
    assert len(server.found_ids("{}", limit=20_000, spss=1)) == 1_600
    assert server.metric("clew_read_memory_refused_total") > 0


def test_series_that_cannot_fit_are_refused(clew):
    server = clew("read_memory_max=32MiB")
    ledger = Ledger(server)
    send_much(ledger, 60)
    for flushed in (False, True):
        if flushed:
            server.flush()
        path, query = "/api/metrics/query_range", "{} | rate() by (span.unique.id)"
        answer = server.get(path, q=query, since="1h", step="2s")
        assert answer.status == 400 and "of memory" in answer.text, answer
        assert len(server.get(path, q=query, since="1h", step="10m").json()["series"]) == 3_000
    wait_until(lambda: server.metric("clew_read_memory_bytes") == 0, "all memory is given back")


def test_a_list_that_was_cut_says_so(clew):
    server = clew("querier.query.tag_values_bytes_max=100B")
    ledger = Ledger(server)
    assert ledger.send(ledger.batch())
    for flushed in (False, True):
        if flushed:
            server.flush()
        path = "/api/v2/search/tag/span.unique.id/values"
        cut = server.get(path)
        assert cut.json()["status"] == "PARTIAL" and "100" in cut.json()["message"], cut
        assert 0 < len(cut.json()["tagValues"]) < 40 and cut.headers["X-Clew-Partial"]
        # Whoever asks for few gets what was asked for.
        assert "status" not in server.get(path, limit=3).json()
        assert "status" not in server.get("/api/v2/search/tag/name/values").json()
    assert server.metric("clew_querier_partial_total") == 0
