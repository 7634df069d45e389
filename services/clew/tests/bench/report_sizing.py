"""The figures of docs/operations/sizing.md, which are calculated from measured ones."""

import re
from dataclasses import dataclass
from pathlib import Path

import yaml

from report_bill import (
    GB_BETWEEN_ZONES,
    MONTH_SECONDS,
    RETENTION_SECONDS,
    ClusterPlan,
    NodeGroup,
    bytes_per_retained_span,
    index_puts_per_flush,
    monthly_bill,
    sum_puts_per_minute,
)
from report_format import number, table
from report_performance import CPU, Figures

ROLES = ("distributor", "ingester", "querier", "compactor")

PLAN_DAYS = 14
PLAN = ClusterPlan(1_000_000, shards=96, nodes={
    "distributor": NodeGroup(3, cores=5, memory_gib=4),
    "ingester": NodeGroup(6, cores=7, memory_gib=24, disk_gib=100),
    "querier": NodeGroup(3, cores=4, memory_gib=12),
    "compactor": NodeGroup(2, cores=1, memory_gib=4),
    "metastore": NodeGroup(3, cores=0.5, memory_gib=2, disk_gib=50),
})
OTLP_BYTES, COMPRESSED_OTLP_BYTES = 605, 110

# A page of a value index has 64 entries of two bytes for each block, and lists the block in nine more.
PAGE_BYTES_PER_BLOCK, PAGE_BYTES_MIN = 137, 32 << 10
# Each is more than twice as large as all smaller ones together, and a day has up to 2,250 flushes.
INDEXES_OF_CURRENT_DAY = 7


@dataclass
class SpanCost:
    """CPU time is in seconds per million spans, which is also the busy cores per million spans per second."""

    cpu: dict[str, float]
    merge_cpu: float

    @staticmethod
    def of(parts: Figures, ways: list[str]) -> SpanCost:
        """Each role gets its highest cost among the ways. Only the part `shards` flushes often enough for indexes."""
        small, runs = parts["small-flushes"], [parts["zones"][way] for way in ways]
        return SpanCost(
            cpu={role: max(run[f"{role}s: CPU s per million spans"] for run in runs) for role in ROLES}
            | {"compactor": parts["shards"]["8"]["compactors: CPU s per million spans"]},
            merge_cpu=(small[CPU] - parts["one-node"][CPU]) / small["share of spans that were merged"])


def gibibytes(size: str) -> float:
    return int(size[:-2]) * {"Mi": 1 / 1_024, "Gi": 1}[size[-2:]]


def requested_cores(component: Figures) -> float:
    cpu = str(component["resources"]["requests"]["cpu"])
    return int(cpu[:-1]) / 1_000 if cpu.endswith("m") else float(cpu)


@dataclass
class Preset:
    name: str
    spans_per_second: int
    values: Figures

    @staticmethod
    def read(path: Path) -> Preset:
        text = path.read_text()
        planned = re.match(r"# Up to ([\d,]+) spans/s", text)
        assert planned, f"{path} does not begin with its rate"
        return Preset(path.stem, int(planned[1].replace(",", "")), yaml.safe_load(text))

    def plan(self, spans_per_second: int) -> ClusterPlan:
        def group(component: Figures) -> NodeGroup:
            memory, disk = component["resources"]["requests"]["memory"], component.get("persistence", {"size": "0Gi"})
            return NodeGroup(component["replicas"], requested_cores(component), gibibytes(memory),
                             gibibytes(disk["size"]))

        nodes = {role: group(self.values[role]) for role in PLAN.nodes}
        return ClusterPlan(spans_per_second, self.values["shards"], nodes)


def preset_row(preset: Preset, cost: SpanCost, unreplicated: SpanCost) -> list[str | float]:
    values, millions = preset.values, preset.spans_per_second / 1e6
    busy = {role: cost.cpu[role] * millions for role in ROLES}
    compactors, compaction = values["compactor"]["replicas"], values["compactor"]["compaction"]
    merging_cores = compactors * compaction["jobs_max"] * compaction["cpu_share"] - busy["compactor"]

    def load(role: str, cores: float, replicas: int) -> str:
        return f"{number(cores)} of {number(replicas * requested_cores(values[role]))}"

    return [preset.name, f"{preset.spans_per_second:,}",
            *(load(role, busy[role], values[role]["replicas"]) for role in ROLES[:3]),
            f"{min(1, merging_cores / cost.merge_cpu / millions):.0%}".replace("%", " %"),
            load("single", sum(unreplicated.cpu.values()) * millions, 1)]


def value_search_row(preset: Preset) -> list[str | float]:
    """In each shard, a search reads a listing, and one page of each index."""
    shards = preset.values["shards"]
    flushes_per_day = preset.plan(preset.spans_per_second).flushes_per_second() * 86_400
    page_bytes = max(PAGE_BYTES_MIN, PAGE_BYTES_PER_BLOCK * flushes_per_day / shards)

    def cost(days: int) -> str:
        reads = shards * (1 + days + INDEXES_OF_CURRENT_DAY)
        read_bytes = shards * ((days + 1) * page_bytes + INDEXES_OF_CURRENT_DAY * PAGE_BYTES_MIN)
        return f"{reads:,}; {number(read_bytes / 1e6)}"

    return [preset.name, str(shards), cost(1), cost(PLAN_DAYS)]


def bill_table(plans: list[ClusterPlan], parts: Figures) -> str:
    """Each cluster takes the cheaper way, as `auto` does."""
    in_log, with_payloads = ([monthly_bill(plan, parts, way) for plan in plans] for way in (False, True))
    bills = [min(both, key=lambda bill: sum(bill.values())) for both in zip(in_log, with_payloads, strict=True)]
    return table(["$ a month", *(f"{plan.spans_per_second:,} spans/s" for plan in plans)], [
        *([item, *(bill[item] for bill in bills)] for item in bills[0]),
        ["**all**", *(f"**{number(sum(bill.values()))}**" for bill in bills)],
        ["all, with `distributor.payloads: log`", *(sum(bill.values()) for bill in in_log)]])


def ways_table(zones: Figures) -> str:
    rows = ["bytes per span between zones", "acknowledgement: median, ms", "acknowledgement: 99th percentile, ms",
            "an upload and a download, ms", CPU, "ingesters: CPU s per million spans"]
    return table(["", "in the log", "through the bucket"],
                 [[row, zones["log"][row] or "", zones["auto"][row]] for row in rows])


def plan_figures(cost: SpanCost, parts: Figures) -> dict[str, str]:
    def refresh_seconds(query: str) -> float:
        one, eight = (parts["shards"][count][f"{query}, max_age: CPU ms"] / 1_000 for count in ("1", "8"))
        return eight + max(0, eight - one) / 7 * (PLAN.shards - 8)

    def from_other_zones(bytes_per_span: float) -> str:
        return number(PLAN.spans_per_second * bytes_per_span * 2 / 3 * MONTH_SECONDS / 1e9 * GB_BETWEEN_ZONES)

    nodes = [[f"{role}s", f"{group.count} x {group.cores}", group.memory_gib, cost.cpu.get(role, "")]
             for role, group in PLAN.nodes.items()]
    queries = ["service map", "traces over 2 s, newest 20", "p99 by service", "error groups", "diagnose"]
    retained = bytes_per_retained_span(PLAN, parts)
    return {
        "plan-nodes": table(["role", "nodes x cores", "GiB each", "busy cores"], nodes),
        "plan-bytes": number(retained),
        "plan-terabytes": number(retained * PLAN.spans_per_second * RETENTION_SECONDS / 1e12),
        "plan-queries": table(["query", "CPU seconds"], [[query, refresh_seconds(query)] for query in queries]),
        "compressed-senders": from_other_zones(COMPRESSED_OTLP_BYTES),
        "plain-senders": from_other_zones(OTLP_BYTES),
    }


def sizing_figures(parts: Figures, presets_folder: Path) -> dict[str, str]:
    zones = parts["zones"]
    cost, through_bucket = SpanCost.of(parts, ["log", "auto"]), SpanCost.of(parts, ["auto"])
    presets = [Preset.read(presets_folder / f"{name}.yaml") for name in ("small", "medium", "large")]
    return plan_figures(through_bucket, parts) | {f"{role}-cpu": number(cost.cpu[role]) for role in ROLES} | {
        "zones-commit": zones["commit"],
        "merge-cpu": number(cost.merge_cpu),
        "log-bytes": number(zones["log"]["bytes per span in batches"]),
        "index-puts": number(index_puts_per_flush(parts)),
        "sum-puts": number(sum_puts_per_minute(parts)),
        "ways": ways_table(zones),
        "bill": bill_table([presets[0].plan(10_000), presets[1].plan(100_000), PLAN], parts),
        "presets": table(
            ["preset", "planned spans/s", "distributors", "ingesters", "queriers", "compactors can merge", "`single`"],
            [preset_row(preset, cost, through_bucket) for preset in presets]),
        "value-search": table(["preset", "shards", "a day: reads; MB", "two weeks: reads; MB"],
                              [value_search_row(preset) for preset in presets]),
    }
