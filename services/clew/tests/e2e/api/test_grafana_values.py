"""Grafana gets one scalar type for each attribute of a search."""

import math
import time

import pytest

from dataset import any_value
from grafana import GRAFANA
from ledger import Ledger, request, span

# The values in two traces, and the type and the values that Grafana gets.
COLUMNS = {
    "tier": ([["gold"], ["iron"]], "stringValue", ["gold", "iron"]),
    "port": ([[80], 443], "intValue", ["80", "443"]),
    "both": ([["a"], "a"], "stringValue", ["a", "a"]),
    "list": ([["a", 1], []], "stringValue", ['["a",1]', "[]"]),
    "other": ([{"k": [True]}, b"ab"], "stringValue", ['{"k":[true]}', "YWI="]),
    "code": ([200, "OK"], "stringValue", ["200", "OK"]),
    "number": ([1, 0.5], "doubleValue", [1.0, 0.5]),
    "large": ([2**60 + 1, 0.5], "stringValue", [str(2**60 + 1), "0.5"]),
    "ratio": ([math.nan, 0.5], "stringValue", ["NaN", "0.5"]),
    "flag": ([True, False], "boolValue", [True, False]),
}


@pytest.fixture(scope="module")
def filled(clew_of_module):
    server = clew_of_module()
    spans = [span(bytes([number] * 16), bytes([number] * 8)) for number in (1, 2)]
    for key, (values, _, _) in COLUMNS.items():
        for each, value in zip(spans, values, strict=True):
            each.attributes.add(key=key, value=any_value(value))
    assert Ledger(server).send(request(spans))
    return server


def column(server, key, headers):
    traces = server.search(f"{{}} | select(span.{key})", headers=headers, order="asc")["traces"]
    assert all(trace["spanSet"] == trace["spanSets"][0] for trace in traces)
    return [pair["value"] for trace in traces for pair in trace["spanSet"]["spans"][0]["attributes"]]


@pytest.mark.parametrize("key", COLUMNS)
def test_a_column_has_one_scalar_type(filled, key):
    _, kind, values = COLUMNS[key]
    assert column(filled, key, GRAFANA) == [{kind: value} for value in values]


def test_other_clients_get_arrays(filled):
    assert column(filled, "tier", {})[0] == {"arrayValue": {"values": [{"stringValue": "gold"}]}}


@pytest.mark.parametrize("route", ["query", "query_range"])
def test_labels_are_elements_as_long_as_they_differ(filled, route):
    def labels(key):
        now, query = int(time.time()), f"{{}} | count_over_time() by (span.{key})"
        answer = filled.get(f"/api/metrics/{route}", headers=GRAFANA, q=query, start=now - 900, end=now + 60)
        return {series["labels"][0]["value"]["stringValue"] for series in answer.json()["series"]}

    assert labels("tier") == {"gold", "iron"}
    assert labels("both") == {"a", '["a"]'}
