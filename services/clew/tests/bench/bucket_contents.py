"""The objects of a bucket on local disk, by kind."""

import collections
import contextlib
import re
from pathlib import Path

# The first pattern that matches a key names its kind. The key of a merged rollup has its length in minutes.
KINDS = {
    "blocks": r"(flush|compacted)/",
    "value indexes": r"trace-index/values/",
    "trace indexes": r"trace-index/",
    "checkpoints and head sums": r"merged-rollups/checkpoints/",
    "merged rollups of days": r"merged-rollups/\w+/\d+-1440-",
    "merged rollups of hours": r"merged-rollups/\w+/",
    "other": r"",
}


def kind_of(key: str) -> str:
    return next(kind for kind, pattern in KINDS.items() if re.match(pattern, key))


def list_objects(bucket: Path) -> dict[str, int]:
    """The size of each object, by its key."""
    sizes = {}
    for path in bucket.rglob("*"):
        # The servers delete objects meanwhile.
        with contextlib.suppress(FileNotFoundError):
            if path.is_file():
                sizes[str(path.relative_to(bucket))] = path.stat().st_size
    return sizes


def bytes_by_kind(bucket: Path) -> dict[str, float]:
    sizes = dict.fromkeys(KINDS, 0.0)
    for key, size in list_objects(bucket).items():
        sizes[kind_of(key)] += size
    return sizes


def puts_by_kind(keys: set[str], puts: float) -> dict[str, float]:
    """Divides the number of all PUTs by the keys that were seen. Only objects of the kind `other` are overwritten."""
    counts = collections.Counter(map(kind_of, keys))
    written_once = {kind: float(counts[kind]) for kind in KINDS if kind != "other"}
    return written_once | {"other": puts - sum(written_once.values())}
