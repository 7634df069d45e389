"""What a diagnosis says about an application behind a proxy, whose queries have two layers of client spans."""

import re

import pytest

from ledger import CLIENT, MINUTE, attribute
from map_traces import Traces

MINUTES, FAULT_MINUTES, PER_MINUTE = 22, 6, 40
SELECT = 'select * from "products" where "id" = $1'
INSERT = 'insert into "orders" ("product") values ($1)'


def diagnose(server, fault, second=50):
    """`fault` gives the milliseconds of a statement of a customer, and the message with which it fails."""
    traces = Traces(server)
    traces.now -= (traces.now - second * 10**9) % MINUTE
    for ago in range(1, MINUTES):
        for at in range(PER_MINUTE):
            customer = "initech" if at % 10 == 0 else f"c{at % 7}"
            queries = [(statement, *(ago <= FAULT_MINUTES and fault(customer, statement) or (4 + at % 3, "")))
                       for statement in (SELECT, INSERT)]
            ms, status = sum(query[1] for query in queries) + 5, 2 * any(query[2] for query in queries)
            root = traces.add("proxy", ago=ago, after_ms=at * 1_000, ms=ms + 2, name="POST /orders", status=status)
            header = root.attributes.add(key="http.request.header.x-customer")
            header.value.array_value.values.add(string_value=customer)
            app, after_ms = traces.call("proxy", root, "app", ms=ms, name="POST /orders", status=status), 1
            for statement, took, message in queries:
                fields = {"kind": CLIENT, "ms": took, "status": 2 * bool(message), "db__system": "postgresql",
                          "db__namespace": "shop", "db__query__text": statement}
                builder = traces.add("app", app, name="raw", after_ms=after_ms, **fields)
                rows = 0 if message else 1
                driver = traces.add("app", builder, name="query", db__response__returned_rows=rows, **fields)
                if message:
                    driver.events.add(name="exception", attributes=[attribute("exception.message", message)])
                after_ms += took
    traces.send()
    now = traces.now // 10**9
    return server.get_json("/api/diagnose", start=now - 60 * MINUTES, end=now)["causes"][0]


@pytest.mark.parametrize("second", [5, 30, 50])
def test_a_customer_in_a_header_of_the_proxy_is_named_with_its_latency(server, second):
    cause = diagnose(server, lambda customer, _: customer == "initech" and (1_500, ""), second)
    assert [only["value"] for only in cause["only"]] == ["initech"], cause
    assert re.search(r"take (1\.5|3\.0) s instead of .*x-customer = initech|x-customer = initech take 3\.0 s",
                     cause["headline"]), cause
    assert "these requests take 3.0 s instead of" in cause["summary"], cause


def test_a_locked_table_is_in_the_headline(server):
    cause = diagnose(server, lambda _, statement: statement == INSERT and (2_000, ""))
    assert "on table orders" in cause["headline"] and cause["statement"] == INSERT, cause


def test_a_read_only_database_is_called_so_and_no_result_explains_it(server):
    message = "PostgreSQL error of type 'error' occurred (code: 25006)"
    cause = diagnose(server, lambda _, statement: statement == INSERT and (2, message))
    assert "read-only transaction" in cause["headline"], cause
    assert "read-only transaction (SQLSTATE 25006)" in cause["summary"] and "rows" not in str(cause["only"]), cause
