"""A process that starts while the metastore cannot be reached waits for it, and is ready only once it can serve."""

import contextlib
import socket
import subprocess
import threading

from cluster import wait_until
from harness import BINARY, clean_env, run_clew
from ledger import Ledger

WAITING = "waiting for the metastore"


@contextlib.contextmanager
def closing_listener(port):
    """Accepts connections and closes them, as a proxy without a backend does."""
    def accept():
        with contextlib.suppress(OSError):
            while True:
                listener.accept()[0].close()

    with socket.create_server(("127.0.0.1", port)) as listener:
        thread = threading.Thread(target=accept)
        thread.start()
        try:
            yield
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def join(clew, member, role, *settings, **options):
    return clew(f"metastore.members=[{member.rpc_addr}]", f"bucket.url={member.data}/bucket", *settings,
                roles=[role], **options)


def wait_for_retries(node):
    wait_until(lambda: node.process.poll() is not None or node.log_text().count(WAITING) >= 3, "three attempts")
    assert node.process.poll() is None, node.tail()
    assert node.get("/ready").status == 503


def test_nodes_and_the_scale_command_wait_for_a_metastore_that_closes_connections(clew):
    member = clew(run=False)
    cause = f"the connection to {member.rpc_addr} failed: "
    command = [BINARY, "cluster", "scale", "clew-ingester=3", "--addr", member.rpc_addr]
    with contextlib.ExitStack() as cleanup:
        with closing_listener(member.rpc_port):
            nodes = [join(clew, member, role, wait=False) for role in ("querier", "ingester")]
            scale = cleanup.enter_context(subprocess.Popen(
                command, env=clean_env(), text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
            cleanup.callback(scale.kill)
            assert f"{WAITING}: {cause}" in scale.stderr.readline()
            for node in nodes:
                wait_for_retries(node)
                assert cause in node.log_text() and "transport error" not in node.log_text()
        member.start()
        for node in nodes:
            node.wait_ready()
        assert scale.communicate(timeout=60)[0] == "nothing to do\n"


def test_a_node_waits_for_a_name_that_cannot_be_resolved_and_still_stops(clew):
    # With an empty label, the resolver fails without asking a server.
    node = clew("metastore.members=['dns:no..name:9095']", roles=["distributor"], wait=False)
    wait_for_retries(node)
    assert "cannot resolve no..name:9095" in node.log_text()
    assert node.stop() == 0


def test_a_querier_that_is_ready_answers_its_first_query_without_the_metastore(clew):
    tenant = {"X-Scope-OrgID": "shop"}
    member = clew("multitenancy_enabled=true")
    ledger = Ledger(member, metadata=[("x-scope-orgid", "shop")])
    assert ledger.send(ledger.batch())
    member.flush()
    querier = join(clew, member, "querier", "multitenancy_enabled=true", "querier.leader_wait=200ms")
    member.kill9()
    trace_id = next(iter(ledger.acked))
    resource_spans, message = querier.trace(trace_id, tenant)
    assert "metastore" in message
    assert ledger.acked[trace_id] == {span.span_id.hex() for resource in resource_spans
                                      for scope in resource.scope_spans for span in scope.spans}


def test_the_status_fits_the_names_of_pods_and_drops_those_that_were_replaced(clew):
    member = clew("metastore.dead_after=10s")
    old, new = (f"observability-clew-distributor-7d9f8b6c5d-{suffix}" for suffix in ("x2k4q", "m8zpt"))
    replaced = join(clew, member, "distributor", f"node.name={old}")
    join(clew, member, "distributor", f"node.name={new}", "node.zone=europe-southwest1-a")
    replaced.stop()
    # The next leader has never had a heartbeat from it.
    member.stop()
    member.start()

    def status():
        text = run_clew("cluster", "status", "--addr", member.rpc_addr).stdout
        return text.count(" alive\n") == 2 and text

    text = wait_until(status, "heartbeats")
    assert old not in text and new in text
    header, *rows = text.split("\n\n")[2].splitlines()[:3]
    for row in rows:
        assert row[header.index("address"):].startswith("127.0.0.1:"), text
        assert row[header.index("state"):].startswith("active"), text
        assert row[header.index("health"):] == "alive", text
    wait_until(lambda: {node["node"] for node in member.get("/status/cluster").json()["nodes"]}
               == {member.rpc_addr, new}, "the metastore forgets the replaced pod")
