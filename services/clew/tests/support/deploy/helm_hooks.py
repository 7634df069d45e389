"""Runs the test hook of the chart against processes on this machine."""

from chart import of_kind

SHARED = {"mode": "distributed", "bucket": {"url": "/bucket", "existingClaim": "shared"},
          "shutdownDelay": "1s", "prober": {"interval": "1s"}}


def helm_test(nodes):
    code, said = nodes.run(of_kind(nodes.objects, "Pod")[0])
    assert code == 0, said
    for check in ("write", "trace", "search", "tags"):
        assert f"{check} " in said, said
