"""The monthly bill of a cluster, which is calculated from measured counts and list prices."""

from dataclasses import dataclass

from report_performance import Figures, retained_bytes

# Typical list prices, in dollars. A core comes with 4 GiB of memory.
CORE_HOUR, GIB_PER_CORE, GB_MONTH, DISK_GB_MONTH = 0.04, 4, 0.023, 0.08
MILLION_PUTS, MILLION_GETS, GB_BETWEEN_ZONES = 5, 0.4, 0.02

MONTH_SECONDS, RETENTION_SECONDS = 30 * 86_400, 14 * 86_400
FLUSH_SPANS, FLUSH_SECONDS = 400_000, 90
PAYLOADS_PER_SECOND = 1 / 0.15

# A run of a checkpoint has one object for each querier, up to this many.
PARTITIONS_MAX = 16

# The rate at which the sizes of rollups were measured, and the ingesters beside which GETs were.
MEASURED_RATE, MEASURED_INGESTERS = 5_000, 3


@dataclass
class NodeGroup:
    count: int
    cores: float
    memory_gib: float
    disk_gib: float = 0

    def billed_cores(self) -> float:
        return self.count * max(self.cores, self.memory_gib / GIB_PER_CORE)


@dataclass
class ClusterPlan:
    spans_per_second: int
    shards: int
    # By role.
    nodes: dict[str, NodeGroup]

    def flushes_per_second(self) -> float:
        return max(self.spans_per_second / FLUSH_SPANS, self.shards / FLUSH_SECONDS)

    def payloads_per_second(self) -> float:
        return self.nodes["distributor"].count * PAYLOADS_PER_SECOND


def index_puts_per_flush(parts: Figures) -> float:
    puts = parts["live"]["PUTs"]
    return float((puts["value indexes"] + puts["trace indexes"]) / puts["blocks"])


def sum_puts_per_minute(parts: Figures) -> float:
    return float(parts["live"]["PUTs"]["checkpoints and head sums"] / parts["live"]["seconds"] * 60)


def bytes_per_retained_span(plan: ClusterPlan, parts: Figures) -> float:
    """Rollups are taken to grow with the square root of the traffic that they sum: a shard's, once spans expire."""
    sizes = retained_bytes(parts) | {"blocks": parts["zones"]["auto"]["bytes per span in blocks"]}
    summed_rates = dict.fromkeys(["merged rollups of hours", "merged rollups of days", "checkpoints and head sums"],
                                 float(plan.spans_per_second))
    summed_rates["rollups of expired spans"] = plan.spans_per_second / plan.shards
    return float(sum(size * (MEASURED_RATE / summed_rates.get(kind, MEASURED_RATE)) ** 0.5
                     for kind, size in sizes.items()))


def monthly_bill(plan: ClusterPlan, parts: Figures, has_payloads: bool) -> dict[str, float]:
    groups, through_bucket = plan.nodes.values(), parts["zones"]["auto"]
    sum_puts = sum_puts_per_minute(parts) / 60 * min(plan.nodes["querier"].count, PARTITIONS_MAX)
    puts, gets = plan.flushes_per_second() * (1 + index_puts_per_flush(parts)) + sum_puts, 0.0
    between_zones = plan.spans_per_second * parts["zones"]["log"]["bytes per span between zones"]
    if has_payloads:
        payloads = plan.payloads_per_second()
        puts += payloads
        gets += payloads * (through_bucket["GETs per payload"] - MEASURED_INGESTERS + plan.nodes["ingester"].count)
        between_zones = payloads * plan.shards * through_bucket["bytes per batch between zones"]
    stored_gb = plan.spans_per_second * RETENTION_SECONDS * bytes_per_retained_span(plan, parts) / 1e9
    return {
        "cores and memory": sum(group.billed_cores() for group in groups) * CORE_HOUR * MONTH_SECONDS / 3_600,
        "disks": sum(group.count * group.disk_gib for group in groups) * DISK_GB_MONTH,
        "the bucket, for two weeks": stored_gb * GB_MONTH,
        "requests to the bucket": (puts * MILLION_PUTS + gets * MILLION_GETS) * MONTH_SECONDS / 1e6,
        "traffic between zones": between_zones * MONTH_SECONDS / 1e9 * GB_BETWEEN_ZONES,
    }
