"""The memory formula of docs/operations/limits.md, for the presets of the chart."""

import re
from pathlib import Path
from typing import Any

import yaml

PRESETS = Path(__file__).parents[4] / "helm" / "clew" / "presets"
ROLES = ("distributor", "ingester", "compactor", "querier", "metastore")
MIB = 1 << 20


def load(preset: str) -> dict[str, Any]:
    values: dict[str, Any] = yaml.safe_load((PRESETS / f"{preset}.yaml").read_text())
    return values


def to_bytes(size: str) -> int:
    number, unit = re.findall(r"^(\d+)([MG])iB?$", size)[0]
    return int(number) * (MIB if unit == "M" else 1_024 * MIB)


def memory_limit(component: dict[str, Any]) -> int:
    return to_bytes(component["resources"]["limits"]["memory"])


def memory_bound(component: dict[str, Any], roles: tuple[str, ...]) -> int:
    """For a process with these roles, and a small catalog. What the preset does not set has its default."""
    limit, bound = memory_limit(component), 128 * MIB
    if "distributor" in roles:
        bound += (384 + 192) * MIB
    if "ingester" in roles:
        bound += 2 * to_bytes(component["headBytes"])
    if "compactor" in roles:
        bound += component["compaction"]["jobs_max"] * 768 * MIB * 5 // 4
    if "querier" in roles:
        bound += limit // 4 + to_bytes(component["cacheBytes"]) + 128 * MIB + limit // 9 + 176 * MIB
    return bound
