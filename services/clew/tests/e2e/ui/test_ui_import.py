"""Dropping files on the web UI, in a real browser."""

import base64
import gzip
import time

import trace_files as files

OLD, SHIFTED, CHOSEN = (digit * 32 for digit in "abc")


def test_dropped_and_chosen_files_are_imported(use, server):
    contents = {
        "old": gzip.compress(files.dump(files.jaeger(OLD))),
        "shifted": files.dump(files.otlp(SHIFTED)) + b'\n{"resourceSpans":[',
        "chosen": files.dump(files.zipkin(CHOSEN)).decode().encode("utf-16"),
    }
    before = time.time_ns()
    use("drop", server, trace=OLD, **{name: base64.b64encode(each).decode() for name, each in contents.items()})
    assert files.stored(server, OLD) == files.expected()
    for trace_id in (SHIFTED, CHOSEN):
        assert files.stored(server, trace_id)[0][6] > before
