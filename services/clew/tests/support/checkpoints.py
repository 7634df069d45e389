"""Settings and waits for checkpoints of rollups."""

from cluster import wait_until

READS, RESTARTS, ROUNDS = (f"clew_querier_rollup_checkpoint_{name}_total" for name in ["reads", "restarts", "rounds"])
SETTINGS = ["querier.merge_rollups_above=1", "compactor.poll_interval=200ms", "querier.leader_wait=25s"]


def wait_summed(server):
    rounds = server.metric(ROUNDS)
    wait_until(lambda: server.metric(ROUNDS) > rounds + 1 and server.metric("clew_querier_unsummed_blocks") == 0,
               "a checkpoint")


def flush_and_sum(server):
    server.flush()
    wait_summed(server)
