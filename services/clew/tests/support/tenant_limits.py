"""Sets the limits of a tenant while the server runs."""

from harness import eventually, run_clew


def limit(server, tenant, *limits):
    """Sets the limits of a tenant; a cluster that has just started may have to agree on them first."""
    def is_set():
        done = run_clew("tenant", "limit", tenant, *limits, "--addr", server.rpc_addr)
        assert done.returncode == 0 or "feature level" in done.stderr, done.stderr
        return done.returncode == 0
    eventually(is_set)
