"""Measures the bytes per span in the blocks of a small tenant, which sends about one span per second to a shard."""

import argparse
import contextlib
import json
import os
import subprocess
from pathlib import Path

from harness import Clew

COMPACTOR_ZSTD = "ingester.flush.zstd_level=6"

# Each block is one flush: its period, its number of traces, and the settings that make it like a merged block.
BLOCKS = {
    "flush": ("10m", 30, []),
    "first merge": ("4h", 720, [COMPACTOR_ZSTD]),
    "last merge": ("24h", 4_320, [COMPACTOR_ZSTD]),
}


def measure_block(period: str, traces: int, settings: list[str]) -> dict[str, float]:
    with contextlib.closing(Clew(settings)) as server:
        server.start()
        subprocess.run([os.environ["CLEW_LOADTEST"], "run", f"--traces={traces}", f"--spread={period}", "--quiet",
                        f"--otlp-url=http://{server.otlp_grpc}", f"--query-url={server.url}"],
                       check=True, stdout=subprocess.DEVNULL)
        server.flush()
        spans = server.metric("clew_ingester_flushed_spans_total")
        return {"spans": spans, "bytes per span": server.metric("clew_ingester_flushed_bytes_total") / spans}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures to this file")
    options = parser.parse_args()
    figures = {name: measure_block(*block) for name, block in BLOCKS.items()}
    for name, block in figures.items():
        print(f"{name:12}{block['spans']:8,.0f} spans of {block['bytes per span']:.0f} bytes")
    if options.json:
        options.json.write_text(json.dumps(figures))


if __name__ == "__main__":
    main()
