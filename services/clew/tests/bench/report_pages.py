"""Writes the figures of docs/reference/performance.json into the manual. With `--check`, fails if they differ.

A page has each figure or table between the comments `<!--name-->` and `<!--/-->`.
"""

import json
import re
import sys
from pathlib import Path

from cost_chart import draw_chart
from report_performance import performance_figures
from report_sizing import sizing_figures

ROOT = Path(__file__).resolve().parents[4]
RESULTS = ROOT / "docs/reference/performance.json"
CHART = ROOT / "docs/reference/span-cost.svg"
PAGES = [ROOT / "README.md", ROOT / "docs/reference/performance.md", ROOT / "docs/operations/sizing.md"]

MARKED = re.compile(r"<!--([a-z-]+)-->.*?<!--/-->", re.DOTALL)


def generate() -> dict[Path, str]:
    results = json.loads(RESULTS.read_text())
    try:
        figures = performance_figures(results) | sizing_figures(results["parts"], ROOT / "helm/clew/presets")
    except KeyError as missing:
        raise SystemExit(f"{RESULTS.name} lacks {missing}. Run `make bench-report`") from None
    pages = {page: page.read_text() for page in PAGES}
    if unmatched := set(figures) ^ {name for text in pages.values() for name in MARKED.findall(text)}:
        raise SystemExit(f"these figures are either on no page, or unknown: {', '.join(sorted(unmatched))}")
    filled = {page: MARKED.sub(lambda found: f"<!--{found[1]}-->{figures[found[1]]}<!--/-->", text)
              for page, text in pages.items()}
    return filled | {CHART: draw_chart(results["parts"]["one-node"]["breakdowns"])}


def write_pages() -> None:
    for path, text in generate().items():
        path.write_text(text)


if __name__ == "__main__":
    if sys.argv[1:] != ["--check"]:
        write_pages()
    elif outdated := [path.name for path, text in generate().items() if path.read_text() != text]:
        raise SystemExit(f"not current: {', '.join(outdated)}. Run `make generate`")
