"""The figures of docs/reference/performance.md and of the README."""

from typing import Any

from report_format import number, table

Figures = dict[str, Any]

CPU = "CPU seconds per million spans"

RETENTION_DAYS = 14
# How long each kind of object is kept by default: in words, and in days.
LIFETIMES = {
    "blocks": ("14 days", 14),
    "value indexes": ("14 days", 14),
    "trace indexes": ("14 days", 14),
    "merged rollups of hours": ("7 days", 7),
    "merged rollups of days": ("90 days", 90),
    "checkpoints and head sums": ("4 hours", 4 / 24),
    "rollups of expired spans": ("76 days", 76),
    "other": ("14 days", 14),
}

# The names of the load test, and those of the page.
LIVE_REQUESTS = {
    "ack": "acknowledging a request",
    "found_by_search": "from there until a search finds the span",
    "by_id": "trace by ID",
    "search": "search",
    "search for slow traces": "search for slow traces",
    "Drilldown over HTTP": "Drilldown's first screen",
    "rate of one service": "rate of one service",
    "rates of all services": "rates of all services",
    "errors by service": "errors by service",
    "TraceQL p99 by service": "p99 by service, in TraceQL",
    "round of SLOs": "100 SLOs",
    "service map": "service map",
}

# These are always shown. Any other query is shown if Clew loses it.
COMPARED_QUERIES = [
    "trace by ID", "unique value", "Drilldown's first screen", "scan of two attributes", "many results", "top 10 users",
    "URL: word, newest 20, regex", "URL: phrase, all, regex", "stack trace: phrase, all, regex",
    "stack trace: phrase, all, any text", "URL: absent word, any text", "part of an ID, regex",
]

DASHBOARD_QUERIES = ["rate of one service", "p99 by service", "rate by status code", "service map",
                     "traces over 2 s, newest 20", "error groups", "diagnose", "usage", "between two refreshes"]

PAGE_NAMES = {"home": "Home", "diagnose": "Diagnose", "map": "Map", "errors": "Errors", "search": "Search",
              "service/checkout": "a service", "usage": "Usage"}


def stored_bytes(parts: Figures) -> dict[str, float]:
    sizes = parts["two-hours"]["bytes per span"]
    # Only days that are over are merged. Their sums have the same steps as those of expired spans, or fewer.
    days = sizes["rollups of expired spans"]
    # A busy hour is only merged when it is about to leave the checkpoint, from which it is added up.
    return sizes | {"merged rollups of days": days, "merged rollups of hours": sizes["checkpoints and head sums"]}


def retained_bytes(parts: Figures) -> dict[str, float]:
    """What each kind of object adds to a full bucket, per span that the bucket has."""
    return {kind: size * LIFETIMES[kind][1] / RETENTION_DAYS for kind, size in stored_bytes(parts).items()}


def span_cost_table(parts: Figures) -> str:
    runs = [parts[name] for name in ("one-node", "three-nodes", "small-flushes")]
    rows = {
        "**spans per second**, until all are in blocks": "spans per second",
        "**CPU seconds per million spans**, until merges, indexes and sums are done": CPU,
        "peak memory of a node, MB": "peak memory of a node, MB",
        "bytes per span in blocks": "bytes per span in blocks",
        "bytes per span between replicas": "bytes per span between replicas",
    }
    return table(["", "one node", "three nodes, three shards", "one node, small flushes"],
                 [[title, *(run[name] for run in runs)] for title, name in rows.items()])


def bucket_table(parts: Figures) -> str:
    sizes, retained, live = stored_bytes(parts), retained_bytes(parts), parts["live"]
    puts = {kind: count / live["seconds"] * 60 for kind, count in live["PUTs"].items()}
    rows = [[kind, sizes[kind], kept, retained[kind], puts.get(kind) or ""] for kind, (kept, _) in LIFETIMES.items()]
    rows.append(["**all**", "", "", f"**{number(sum(retained.values()))}**", f"**{number(sum(puts.values()))}**"])
    return table(["objects", "bytes per span", "kept for", "bytes per retained span", "PUTs per minute"], rows)


def small_tenant_table(blocks: Figures) -> str:
    rows = {"flush": ("10 minutes", "a flush"), "first merge": ("4 hours", "the first merge"),
            "last merge": ("a day", "the last merge")}
    return table(["the block covers", "as after", "spans", "bytes per span"],
                 [[*titles, blocks[name]["spans"], blocks[name]["bytes per span"]] for name, titles in rows.items()])


def comparison_row(title: str, clickhouse: float, clew: float, *columns: str) -> list[str | float]:
    ratio = number(clew / clickhouse)
    return [title, *columns, clickhouse, clew, f"**{ratio}**" if clew > clickhouse else ratio]


def comparison_figures(comparison: Figures) -> dict[str, str]:
    spans, queries = comparison["spans"], comparison["queries"]
    loads = [comparison["clickhouse_load"], comparison["clew_load"]]
    inserts = [load["insert_cpu_seconds"] / spans * 1e6 for load in loads]
    merges = [load["merge_cpu_seconds"] / spans * 1e6 for load in loads]
    lost = [name for name, query in queries.items() if query["clew_ms"] > query["clickhouse_ms"]]
    shown = {name: queries[name] for name in COMPARED_QUERIES + lost}
    return {
        "clickhouse-version": ".".join(comparison["clickhouse_version"].split(".")[:2]),
        "clickhouse-load": table(["", "ClickHouse", "Clew", "ratio"], [
            comparison_row("insert, CPU seconds per million spans", *inserts),
            comparison_row("merges and other background work, the same", *merges),
            comparison_row("both together", *map(sum, zip(inserts, merges, strict=True))),
            comparison_row("bytes per span", *(load["bytes"] / spans for load in loads)),
        ]),
        "clickhouse-queries": table(["CPU milliseconds", "results", "ClickHouse", "Clew", "ratio"], [
            comparison_row(name, query["clickhouse_ms"], query["clew_ms"], f"{query['results']:,}")
            for name, query in shown.items()]),
        "clickhouse-losses": f"{len(lost)} of the {len(queries)}",
        "busy-tenant-bytes": number(comparison["clew_load"]["bytes"] / spans),
    }


def shard_figures(shards: Figures) -> dict[str, str]:
    one, eight = shards["1"], shards["8"]
    columns = [(one, "max_age"), (eight, "max_age"), (eight, "fresh")]
    return {
        "shard-queries": table(
            ["CPU milliseconds", "1 shard, `max_age`", "8 shards, `max_age`", "8 shards, fresh"],
            [[query, *(run[f"{query}, {age}: CPU ms"] for run, age in columns)] for query in DASHBOARD_QUERIES]),
        "busiest-ingester": f"{eight['ingesters: the busiest against the mean']:.2f}",
    }


def write_table(costs: Figures) -> str:
    return table(["", CPU, "against protobuf"],
                 [[name, cost, cost / costs["OTLP protobuf"]] for name, cost in costs.items()])


def performance_figures(results: Figures) -> dict[str, str]:
    parts = results["parts"]
    one, live, hours = parts["one-node"], parts["live"], parts["two-hours"]
    latencies, pages = live["latencies"], hours["pages"]["1 h"]
    return comparison_figures(parts["clickhouse"]) | shard_figures(parts["shards"]) | {
        "commit": " and ".join(sorted({part["commit"] for part in parts.values()})),
        "machine": results["machine"],
        "span-cost": span_cost_table(parts),
        "writes": write_table(parts["writes"][CPU]),
        "node-rate": number(one["spans per second"]),
        "cluster-rate": number(parts["three-nodes"]["spans per second"]),
        "block-bytes": number(one["bytes per span in blocks"]),
        "shop-bytes": number(one["bytes per span of the real shop"]),
        "bucket": bucket_table(parts),
        "retained-bytes": number(sum(retained_bytes(parts).values())),
        "small-tenants": small_tenant_table(parts["small-tenants"]),
        "live-latencies": table(["elapsed milliseconds", "median", "highest"], [
            [title, latencies[name]["median"], latencies[name]["highest"]] for name, title in LIVE_REQUESTS.items()]),
        "live-cpu": number(live[CPU]),
        "query-cores": number((live[CPU] - one[CPU]) * live["spans"] / 1e6 / live["seconds"]),
        "pages": table(["page", "wait, seconds", "CPU seconds", "incomplete responses"], [
            [title, *(pages[name][figure] for figure in ("seconds", "CPU seconds", "incomplete"))]
            for name, title in PAGE_NAMES.items()]),
        "hour-cpu": number(hours["CPU seconds of an hour of ingest"]),
    }
