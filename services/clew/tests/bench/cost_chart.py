"""Draws the parts of costs as bar charts in SVG."""

from html import escape

BARS_MAX = 8
PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH, ROW_HEIGHT = 400, 150, 190, 24


def draw_panel(title: str, parts: dict[str, float], left: int) -> list[str]:
    bars = sorted(parts.items(), key=lambda part: -part[1])
    if len(bars) > BARS_MAX:
        bars[BARS_MAX - 1:] = [("other", sum(value for _, value in bars[BARS_MAX - 1:]))]
    scale, x = BAR_WIDTH / max(value for _, value in bars), left + LABEL_WIDTH
    shapes = [f'<text x="{left + 12}" y="22" font-weight="bold">{escape(title)}: {sum(parts.values()):.1f}</text>']
    for row, (name, value) in enumerate(bars, start=2):
        y, width = row * ROW_HEIGHT, value * scale
        shapes.append(f'<text x="{x - 8}" y="{y}" text-anchor="end">{escape(name)}</text>'
                      f'<rect x="{x}" y="{y - 13}" width="{width:.1f}" height="16" fill="#3b73b9"/>'
                      f'<text x="{x + width + 6:.1f}" y="{y}">{value:.1f}</text>')
    return shapes


def draw_chart(panels: dict[str, dict[str, float]]) -> str:
    size = f'width="{PANEL_WIDTH * len(panels)}" height="{(BARS_MAX + 2) * ROW_HEIGHT}"'
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13">',
             f'<rect {size} fill="white"/>']
    for at, (title, parts) in enumerate(panels.items()):
        lines += draw_panel(title, parts, at * PANEL_WIDTH)
    return "\n".join([*lines, "</svg>\n"])
