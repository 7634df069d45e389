"""One process becomes a cluster and one process again, as docs/operations/kubernetes-migrations.md
says, and loses nothing."""

import shutil

import pytest

from chart import merged, named, render
from cluster import wait_until
from harness import Clew, http, run_checked, run_clew
from pods import Nodes
from traces import missing, send

ONE = {"bucket": {"url": "/bucket", "existingClaim": "shared"}, "shutdownDelay": "1s",
       "prober": {"enabled": False}, "config": {"metastore": {"shards": 2}}}
CLUSTER = merged(ONE, {"mode": "distributed"})
JOINED = merged(CLUSTER, {"single": {"keep": True}})


def answer(pod, *arguments):
    done = pod.exec(*arguments, f"--addr={pod.ip}:9095")
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class Sender:
    """Sends to a release, and knows what it has acknowledged."""

    def __init__(self):
        self.sent = []

    def send(self, pod, count=20):
        for _ in range(count):
            trace_id = f"{len(self.sent) + 1:032x}"
            send(f"http://{pod.ip}:4318/v1/traces", trace_id)
            self.sent.append(trace_id)

    def verify(self, pod):
        wait_until(lambda: not missing(pod.url, self.sent), f"{pod.name} finds everything")


def restored(nodes, pod):
    """Starts all pods, and restores the catalog on one."""
    for each in nodes.pods:
        each.start()
    wait_until(lambda: answer(pod, "catalog", "restore"), "the catalog")
    for each in nodes.pods:
        each.wait_ready()
    wait_until(lambda: all(shard["healthy"] for shard in http(
        "GET", f"{pod.url}/status/cluster").json()["shards"]), "healthy shards")


@pytest.fixture
def nodes():
    made = Nodes(render(ONE))
    try:
        yield made.start()
    finally:
        made.close()


@pytest.mark.long
def test_one_process_becomes_a_cluster_and_one_process_again(nodes):
    sender = Sender()
    (one,) = nodes.pods
    sender.send(one)
    assert http("POST", one.url + "/flush").status == 204
    sender.send(one)
    answer(one, "catalog", "backup")
    # After the backup: some in a block, some in the log alone.
    sender.send(one)
    assert http("POST", one.url + "/flush").status == 204
    sender.send(one)
    assert one.stop() == 0

    nodes.describe(render(JOINED))
    restored(nodes, nodes.of("metastore")[0])
    (one,) = nodes.of("single")
    sender.verify(one)
    sender.send(one)
    sender.send(nodes.of("distributor")[0])

    code, said = nodes.run(named(render(CLUSTER), "Job", "clew-scale-in"))
    assert code == 0 and one.name in said, said
    assert one.stop() == 0
    nodes.pods.remove(one)
    sender.verify(nodes.of("querier")[0])
    sender.send(nodes.of("distributor")[0])

    # And back, with a new disk: the catalog on the old one is out of date.
    shutil.rmtree(one.dir)
    nodes.describe(render(JOINED))
    nodes.start()
    answer(nodes.of("metastore")[0], "cluster", "undrain", one.name)
    for ingester in nodes.of("ingester"):
        answer(nodes.of("metastore")[0], "cluster", "drain", ingester.name)
    answer(nodes.of("metastore")[0], "catalog", "backup")
    sender.send(nodes.of("distributor")[0])
    for pod in nodes.pods:
        assert pod.stop() == 0, pod.name
    nodes.describe(render(ONE))
    (one,) = nodes.pods
    restored(nodes, one)
    sender.verify(one)


def test_a_process_joins_a_cluster_of_machines(tmp_path):
    """As docs/operations/cluster.md says; the process had no name before."""
    bucket = f"bucket.url={tmp_path}/bucket"
    one = Clew([bucket])
    machines = [Clew([bucket, f"node.name=clew-{number}"]) for number in range(3)]
    members = f"metastore.members=[{','.join(each.rpc_addr for each in machines)}]"
    ids = [f"{number:032x}" for number in range(1, 31)]
    try:
        one.start()
        for trace_id in ids[:10]:
            send(one.otlp_http, trace_id)
        one.flush()
        assert run_clew("catalog", "backup", "--addr", one.rpc_addr).returncode == 0
        for trace_id in ids[10:]:
            send(one.otlp_http, trace_id)
        assert one.stop() == 0
        for each in machines:
            each.settings.append(members)
            each.start(wait=False)
        addr = ("--addr", machines[0].rpc_addr)
        wait_until(lambda: run_clew("catalog", "restore", *addr).returncode == 0, "the catalog")
        one.settings += [members, "node.name=old"]
        one.roles = ["distributor", "ingester", "querier"]
        for each in (one.start(), *machines):
            each.wait_ready()
        run_checked("cluster", "drain", "old", *addr, timeout=120)
        assert one.stop() == 0
        wait_until(lambda: not missing(machines[1].url, ids), "every trace")
    finally:
        for each in (one, *machines):
            each.close()
