"""The figures of docs/operations/sizing.md, which are calculated from measured ones."""

import re
from dataclasses import dataclass
from pathlib import Path

import yaml

from report_format import number, table
from report_performance import CPU, Figures, retained_bytes

ROLES = ("distributor", "ingester", "querier", "compactor")

# The plan for a million spans per second.
PLAN_SHARDS, PLAN_DAYS = 96, 14
PLAN_NODES = {"distributor": (12, 1), "ingester": (24, 4), "querier": (8, 3), "compactor": (8, 2)}
FLUSH_SPANS, FLUSH_SECONDS = 400_000, 90
OTLP_BYTES, COMPRESSED_OTLP_BYTES = 605, 110

# Typical list prices, in dollars.
CORE_HOUR, GB_MONTH, MILLION_PUTS, GB_BETWEEN_ZONES = 0.04, 0.023, 5, 0.02

# A run of a checkpoint has one object for each querier, up to this many.
PARTITIONS_MAX = 16

# A page of a value index has 64 entries of two bytes for each block, and lists the block in nine more.
PAGE_BYTES_PER_BLOCK, PAGE_BYTES_MIN = 137, 32 << 10
# Each is more than twice as large as all smaller ones together, and a day has up to 2,250 flushes.
INDEXES_OF_CURRENT_DAY = 7


@dataclass
class SpanCost:
    """CPU time is in seconds per million spans, which is also the busy cores per million spans per second."""

    cpu: dict[str, float]
    merge_cpu: float
    retained_bytes: float
    # What each replica receives.
    log_bytes: float
    index_puts_per_flush: float
    sum_puts_per_minute: float

    @staticmethod
    def of(parts: Figures) -> SpanCost:
        small, live = parts["small-flushes"], parts["live"]
        puts = live["PUTs"]
        return SpanCost(
            cpu={role: parts["shards"]["8"][f"{role}s: CPU s per million spans"] for role in ROLES},
            merge_cpu=(small[CPU] - parts["one-node"][CPU]) / small["share of spans that were merged"],
            retained_bytes=sum(retained_bytes(parts).values()),
            log_bytes=parts["three-nodes"]["bytes per span between replicas"] / 2,
            index_puts_per_flush=(puts["value indexes"] + puts["trace indexes"]) / puts["blocks"],
            sum_puts_per_minute=puts["checkpoints and head sums"] / live["seconds"] * 60)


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


def flushes_per_day(spans_per_second: float, shards: int) -> float:
    return 86_400 * max(spans_per_second / FLUSH_SPANS, shards / FLUSH_SECONDS)


def preset_row(preset: Preset, cost: SpanCost) -> list[str | float]:
    values, millions = preset.values, preset.spans_per_second / 1e6
    busy = {role: cost.cpu[role] * millions for role in ROLES}
    compactors, compaction = values["compactor"]["replicas"], values["compactor"]["compaction"]
    merging_cores = compactors * compaction["jobs_max"] * compaction["cpu_share"] - busy["compactor"]

    def load(role: str, cores: float, replicas: int) -> str:
        return f"{number(cores)} of {number(replicas * requested_cores(values[role]))}"

    return [preset.name, f"{preset.spans_per_second:,}",
            *(load(role, busy[role], values[role]["replicas"]) for role in ROLES[:3]),
            f"{min(1, merging_cores / cost.merge_cpu / millions):.0%}".replace("%", " %"),
            load("single", sum(busy.values()), 1)]


def value_search_row(preset: Preset) -> list[str | float]:
    """In each shard, a search reads a listing, and one page of each index."""
    shards = preset.values["shards"]
    page_bytes = max(PAGE_BYTES_MIN, PAGE_BYTES_PER_BLOCK * flushes_per_day(preset.spans_per_second, shards) / shards)

    def cost(days: int) -> str:
        reads = shards * (1 + days + INDEXES_OF_CURRENT_DAY)
        read_bytes = shards * ((days + 1) * page_bytes + INDEXES_OF_CURRENT_DAY * PAGE_BYTES_MIN)
        return f"{reads:,}; {number(read_bytes / 1e6)}"

    return [preset.name, str(shards), cost(1), cost(PLAN_DAYS)]


def plan_puts_per_day(cost: SpanCost) -> float:
    """Sums have a partition for each querier."""
    sums = 1_440 * cost.sum_puts_per_minute * min(PLAN_NODES["querier"][0], PARTITIONS_MAX)
    return flushes_per_day(1e6, PLAN_SHARDS) * (1 + cost.index_puts_per_flush) + sums


def plan_figures(cost: SpanCost, shards: Figures) -> dict[str, str]:
    terabytes = cost.retained_bytes * 86_400 * PLAN_DAYS / 1e6
    nodes = [[f"{role}s", f"{count} x {cores}", cost.cpu[role]] for role, (count, cores) in PLAN_NODES.items()]
    all_cores = sum(count * cores for count, cores in PLAN_NODES.values())

    def refresh_seconds(query: str) -> float:
        one, eight = (shards[count][f"{query}, max_age: CPU ms"] / 1_000 for count in ("1", "8"))
        return eight + max(0, eight - one) / 7 * (PLAN_SHARDS - 8)

    def between_zones(bytes_per_span: float) -> float:
        return bytes_per_span / 1_000 * GB_BETWEEN_ZONES

    queries = ["service map", "traces over 2 s, newest 20", "p99 by service", "error groups", "diagnose"]
    return {
        "plan-nodes": table(["role", "nodes x cores", "busy cores"], nodes),
        "plan-terabytes": number(terabytes),
        "plan-puts": number(plan_puts_per_day(cost)),
        "plan-traffic": number(3 * cost.log_bytes),
        "plan-queries": table(["query", "CPU seconds"], [[query, refresh_seconds(query)] for query in queries]),
        # Two of three spans go to a distributor and then to a leader in another zone. Both followers are in others.
        "plan-prices": table(["", "$ per million spans"], [
            [f"{all_cores} cores", all_cores * CORE_HOUR / 3_600],
            ["storage for two weeks", cost.retained_bytes / 1_000 * GB_MONTH * PLAN_DAYS / 30],
            ["PUTs", plan_puts_per_day(cost) / 86_400 * MILLION_PUTS / 1e6],
            ["traffic between zones, among Clew's nodes", between_zones(cost.log_bytes * (2 + 2 / 3))],
            ["traffic between zones, from collectors that compress", between_zones(COMPRESSED_OTLP_BYTES * 2 / 3)],
            ["the same if they do not compress", between_zones(OTLP_BYTES * 2 / 3)],
        ]),
    }


def sizing_figures(parts: Figures, presets_folder: Path) -> dict[str, str]:
    cost = SpanCost.of(parts)
    presets = [Preset.read(presets_folder / f"{name}.yaml") for name in ("small", "medium", "large")]
    return plan_figures(cost, parts["shards"]) | {f"{role}-cpu": number(cost.cpu[role]) for role in ROLES} | {
        "merge-cpu": number(cost.merge_cpu),
        "log-bytes": number(cost.log_bytes),
        "index-puts": number(cost.index_puts_per_flush),
        "sum-puts": number(cost.sum_puts_per_minute),
        "presets": table(
            ["preset", "planned spans/s", "distributors", "ingesters", "queriers", "compactors can merge", "`single`"],
            [preset_row(preset, cost) for preset in presets]),
        "value-search": table(["preset", "shards", "a day: reads; MB", "two weeks: reads; MB"],
                              [value_search_row(preset) for preset in presets]),
    }
