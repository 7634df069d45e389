"""Sets the limits of a tenant while the server runs."""

import time

from harness import run_clew


def eventually(check, seconds=30):
    until = time.monotonic() + seconds
    while not (found := check()):
        assert time.monotonic() < until, "it never came to hold"
        time.sleep(0.02)
    return found


def limit(server, tenant, *limits):
    """Sets the limits of a tenant; a cluster that has just started may have to agree on them first."""
    def is_set():
        done = run_clew("tenant", "limit", tenant, *limits, "--addr", server.rpc_addr)
        assert done.returncode == 0 or "feature level" in done.stderr, done.stderr
        return done.returncode == 0
    eventually(is_set)
