"""Replaces the nodes of a cluster of another release one by one, under load, and takes one back in between.
Nothing acknowledged may be lost or doubled, and no answer may lack something without saying so.

    python rolling_upgrade.py --released path/to/its/clew
"""

import argparse
import time

from cluster import Cluster, ClusterLedger, Load, wait_until
from harness import BINARY, starter

SETTINGS = ["metastore.shards=6", "ingester.flush.spans_max=2000", "ingester.flush.age_max=5s",
            "compactor.poll_interval=500ms", "compactor.fan_in=4", "compactor.settle=0s",
            "compactor.orphan_interval=5s", "compactor.grace=11s", "querier.view_age_max=1s",
            "querier.query_timeout=10s"]


class Upgrade:
    """A cluster whose nodes change their binary, each time with a look at what is stored."""

    def __init__(self, cluster, ledger, load, log):
        self.cluster, self.ledger, self.load, self.log = cluster, ledger, load, log

    def replace(self, node, binary):
        """Stops the node and starts it on the same data."""
        self.log(f"{node.name} becomes {binary}")
        code = node.stop(timeout=60)
        assert code == 0, f"{node.name} ended with {code}\n{node.tail()}"
        node.binary = binary
        # Payloads begin as soon as the feature level has risen. Earlier releases lack the setting.
        node.env = {"CLEW_DISTRIBUTOR_PAYLOADS": "bucket"} if binary == BINARY else {}
        node.start()
        self.cluster.wait_healthy()
        self.load.let_flow(20)
        for each in self.cluster.alive():
            self.ledger.server = each
            wait_until(lambda: self.ledger.verify(sample=30) or True, f"complete answers at {each.name}")


def run(start, released, current=BINARY, log=print):
    """A whole upgrade; raises at the first thing that is wrong."""

    def start_released(*settings, **place):
        node = start(*settings, **place)
        node.binary = released
        return node

    cluster = Cluster(start_released, nodes=4, settings=SETTINGS)
    ledger = ClusterLedger(cluster)
    with Load(cluster, ledger, steady=True) as load:
        load.let_flow(50)
        upgrade = Upgrade(cluster, ledger, load, log)
        first, second, *others = cluster.nodes
        upgrade.replace(first, current)
        upgrade.replace(second, current)
        cluster.flush()
        # Nobody knows yet whether the new release is any good.
        upgrade.replace(second, released)
        for node in [second, *others]:
            upgrade.replace(node, current)
        cluster.flush()
        wait_until(lambda: any(node.metric("clew_distributor_payloads_total") for node in cluster.nodes),
                   "the first payload", 180)
        load.let_flow(50)
    log(f"reads {load.reads}, {load.sent} batches, longest without a complete read {load.outage:.1f} s")
    cluster.flush()
    cluster.verify(ledger, sample=2_000)
    cluster.wait_clean()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--released", required=True, help="the binary that the cluster runs at first")
    options = parser.parse_args()
    for start in starter():
        run(start, options.released, log=lambda line: print(time.strftime("%H:%M:%S"), line, flush=True))


if __name__ == "__main__":
    main()
