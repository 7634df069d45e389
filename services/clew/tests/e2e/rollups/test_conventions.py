"""All features read the same attributes, and blocks keep the rules by which they were counted."""

import time

import pytest

from checkpoints import READS, wait_summed
from cluster import wait_until
from feature_levels import OLD_RULES
from harness import http
from ledger import CLIENT, CONSUMER, PRODUCER, Ledger, request, span


class Mails:
    """Messages that name their queue as older conventions did."""

    def __init__(self, server):
        self.server, self.end = server, int(time.time()) // 60 * 60 - 60

    def _send(self, numbers, service, kind, parent):
        spans = [span(number.to_bytes(16, "big"), bytes([kind]) * 8, parent, start=(self.end - 100 + kind) * 10**9,
                      kind=kind, messaging__system="kafka", messaging__destination="mails") for number in numbers]
        assert Ledger(self.server).send(request(spans, service))

    def produce(self, numbers):
        self._send(numbers, "shop", PRODUCER, b"")

    def consume(self, numbers):
        self._send(numbers, "mailer", CONSUMER, bytes([PRODUCER]) * 8)

    def calls(self):
        query = "sum by (server) (increase(traces_service_graph_request_total[4m])) > 0"
        series = self.server.get_complete("/prometheus/api/v1/query", query=query, time=self.end)["data"]["result"]
        return {each["metric"]["server"]: float(each["value"][1]) for each in series}


@pytest.mark.parametrize("checkpoints", [False, True])
def test_a_block_is_corrected_by_the_rules_that_it_was_counted_with(clew, checkpoints):
    server = clew("metastore.shards=1", "compactor.fan_in=3", "compactor.poll_interval=200ms",
                  f"querier.merge_rollups_above={int(checkpoints)}", run=False).start(env=OLD_RULES)
    mails = Mails(server)

    def settle():
        if checkpoints:
            wait_summed(server)

    def assert_calls(**expected):
        reads = server.metric(READS)
        assert mails.calls() == expected
        assert (server.metric(READS) > reads) == checkpoints

    mails.produce(range(1, 21))
    server.flush()
    assert mails.calls() == {"kafka": 20}
    server.stop()
    server.start()
    settle()

    mails.consume([1, 2, 20])
    mails.produce(range(21, 31))
    assert_calls(kafka=17, mails=10, mailer=3)
    server.flush()
    settle()
    mails.consume([3, 21])
    assert_calls(kafka=16, mails=9, mailer=5)

    server.flush()
    wait_until(lambda: server.metric("clew_compactor_cleared_marks_total") >= 5, "a merge")
    settle()
    mails.consume([4, 22])
    assert mails.calls() == {"mails": 23, "mailer": 7}
    assert http("POST", f"{server.url}/api/deletions?traceID={5:032x}", headers=server.headers).status == 200
    assert mails.calls() == {"mails": 22, "mailer": 7}


def test_error_groups_read_older_names_and_their_queries_find_the_spans(server):
    end = int(time.time()) // 60 * 60
    failures = [{"error__class": "Declined", "error__msg": "no funds", "message_bus__destination": "payments"},
                {"rpc__grpc__status_code": 14, "net__peer__name": "bank"}]
    spans = [span(bytes([number]) * 16, b"\1" * 8, start=(end - 90) * 10**9, kind=CLIENT, status=2, **attributes)
             for number, attributes in enumerate(failures, 1)]
    assert Ledger(server).send(request(spans, "shop"))
    window = {"start": end - 300, "end": end}
    groups = server.get_complete("/api/errors", **window)["groups"]
    assert {(group["exception_type"], group["peer"], group["message"]) for group in groups} == {
        ("Declined", "payments", "no funds"), ("UNAVAILABLE", "bank", "")}
    for group in groups:
        assert len(server.get_complete("/api/search", q=group["query"], **window)["traces"]) == 1
