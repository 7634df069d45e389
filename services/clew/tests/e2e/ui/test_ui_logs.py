"""The logs on the trace page."""

import time

import logged_traces


def test_the_logs_of_a_trace_are_listed_and_filtered(server, use, monkeypatch):
    # The page of a service shows the last hour, however long ago the tests were collected.
    monkeypatch.setattr(logged_traces, "START", int(time.time()) - 900)
    use("list", server, trace=logged_traces.send_failure(server))
