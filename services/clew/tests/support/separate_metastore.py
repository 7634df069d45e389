"""A server whose metastore runs in its own process, so that it can be lost and restored."""

import json
import shutil

from cluster import verify_on, wait_until
from harness import run_clew

SETTINGS = ["metastore.shards=3", "ingester.flush.spans_max=100000", "ingester.flush.age_max=1h",
            "metastore.backup_interval=1h", "distributor.leader_wait=1s", "querier.leader_wait=5s",
            "compactor.poll_interval=200ms", "compactor.orphan_interval=500ms"]


class Apart:
    """Metastore members and ingesters with disks of their own, and one bucket. `nodes` are those that take
    spans and answer queries, as the ledgers of clusters want them."""

    def __init__(self, start, members=3, ingesters=2, settings=()):
        self.start_process = start
        self.settings = SETTINGS + list(settings)
        self.bucket = None
        self.made = 0
        self.metastores = [self._make("metastore", "compactor") for _ in range(members)]
        members = ",".join(node.rpc_addr for node in self.metastores)
        self.nodes = [self._make("distributor", "ingester", "querier") for _ in range(ingesters)]
        for node in self.metastores + self.nodes:
            node.settings.append(f"metastore.members=[{members}]")
            node.start(wait=False)
        for node in self.metastores + self.nodes:
            node.wait_ready(120)
        self.wait_led()

    def _make(self, *roles):
        node = self.start_process(*self.settings, roles=roles, run=False)
        node.name = f"{roles[0]}-{self.made}"
        self.made += 1
        self.bucket = self.bucket or node.dir / "bucket"
        node.settings += [f"node.name={node.name}", f"bucket.url={self.bucket}"]
        # What is lost here is meant to be alarming.
        node.errors_expected = True
        return node

    def alive(self):
        return [node for node in self.nodes if node.process.poll() is None]

    @property
    def addr(self):
        return self.metastores[0].rpc_addr

    def clew(self, *arguments):
        return run_clew(*arguments, "--addr", self.addr, timeout=120)

    def with_bucket(self, *arguments):
        where = ["--data-dir", str(self.metastores[0].data), "--set", f"bucket.url={self.bucket}"]
        return run_clew(*arguments, *where, timeout=120)

    def fsck(self):
        return self.clew("fsck", "--data-dir", str(self.metastores[0].data), "--set",
                         f"bucket.url={self.bucket}")

    def status(self):
        def ask():
            answer = self.nodes[0].get("/status/cluster", timeout=10)
            return answer.status == 200 and answer.json()
        return wait_until(ask, "the status of the cluster")

    def ask_json(self, *arguments):
        """The output of a command that only reads. It fails while the metastore has no leader."""
        def ask():
            done = self.clew(*arguments, "--json")
            assert done.returncode == 0, done.stderr
            return done.stdout
        return json.loads(wait_until(ask, "an answer"))

    def is_led(self):
        status = self.status()
        return status and len(status["shards"]) == 3 and all(
            any(replica["role"] == "leader" and replica["last_index"] is not None
                for replica in shard["replicas"]) for shard in status["shards"])

    def wait_led(self):
        wait_until(self.is_led, "every shard led")

    def flush(self):
        wait_until(lambda: self.nodes[0].flush() or True, "a flush")

    def lose_metastores(self, members=None):
        members = members if members is not None else self.metastores
        for node in members:
            node.kill9()
            shutil.rmtree(node.data)

    def start_metastores(self, members=None):
        for node in members if members is not None else self.metastores:
            node.start(wait=False)

    def restore(self, *arguments, ok=True):
        """`clew catalog` once the member is there to be asked."""
        def asked():
            done = self.clew("catalog", *arguments)
            away = ("has not started yet", "transport", "connect", "no answer", "no response")
            return None if any(word in done.stderr for word in away) else done
        done = wait_until(asked, "an answer")
        if ok:
            assert done.returncode == 0, done.stdout + done.stderr
        return done

    def wait_restored(self):
        for node in self.metastores:
            node.wait_ready(120)
        self.wait_led()

    def verify(self, ledger):
        verify_on(self.nodes, ledger)

    def verify_once(self, ledger):
        """Everything is flushed, and the blocks that queries read hold every span once."""
        self.verify(ledger)
        self.flush()
        self.verify(ledger)
        known = sum(len(spans) for spans in ledger.acked.values())
        listed = self.ask_json("block", "list")
        counted = sum(block["spans"] for block in listed)
        # A batch that failed at first may be there twice, by the sender's doing.
        assert counted == known or ledger.unknown and counted > known, (counted, known)


def send(ledger, batches=4, first=0):
    for number in range(batches):
        batch = ledger.batch(number=first + number)
        wait_until(lambda batch=batch: ledger.send(batch), "an acknowledgement")
