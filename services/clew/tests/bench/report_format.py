"""Numbers and tables in Markdown."""

from collections.abc import Iterable, Sequence


def number(value: float) -> str:
    """With two significant digits, because further ones differ between runs."""
    rounded = float(f"{value:.2g}")
    return f"{rounded:,.0f}" if rounded >= 10 else f"{rounded:f}".rstrip("0").rstrip(".")


def table(headings: Sequence[str], rows: Iterable[Sequence[str | float]]) -> str:
    def line(cells: Sequence[str | float]) -> str:
        return "| " + " | ".join(cell if isinstance(cell, str) else number(cell) for cell in cells) + " |"

    # Without the empty lines, it would be a part of the comments around it.
    return "\n".join(["", "", line(headings), "|---" * len(headings) + "|", *map(line, rows), "", ""])
