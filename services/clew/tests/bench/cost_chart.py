"""Draws costs in SVG: their parts as bars, and their course as lines."""

from html import escape

BARS_MAX = 8
PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH, ROW_HEIGHT = 400, 150, 190, 24
PLOT_WIDTH, PLOT_HEIGHT = 230, 150
LINE_COLOURS = ("#3b73b9", "#d1711f", "#2f8f5b", "#b83b5e", "#7a5bb5", "#6b6b6b")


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


def to_svg(width: int, height: int, shapes: list[str]) -> str:
    size = f'width="{width}" height="{height}"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13">',
                      f'<rect {size} fill="white"/>', *shapes, "</svg>\n"])


def draw_chart(panels: dict[str, dict[str, float]]) -> str:
    shapes = [shape for at, panel in enumerate(panels.items()) for shape in draw_panel(*panel, at * PANEL_WIDTH)]
    return to_svg(PANEL_WIDTH * len(panels), (BARS_MAX + 2) * ROW_HEIGHT, shapes)


def draw_lines(title: str, by_minute: dict[float, dict[str, float]], left: int, top: int) -> list[str]:
    highest = max(value for values in by_minute.values() for value in values.values()) or 1
    last, x, y = max(by_minute), left + 50, top + 36 + PLOT_HEIGHT
    shapes = [f'<text x="{left + 12}" y="{top + 22}" font-weight="bold">{escape(title)}</text>'
              f'<path d="M{x} {y - PLOT_HEIGHT}V{y}h{PLOT_WIDTH}" fill="none" stroke="black"/>'
              f'<text x="{x - 4}" y="{y - PLOT_HEIGHT + 8}" text-anchor="end">{float(f"{highest:.3g}"):g}</text>'
              f'<text x="{x - 4}" y="{y}" text-anchor="end">0</text>'
              f'<text x="{x + PLOT_WIDTH}" y="{y + 16}" text-anchor="end">minute {last:g}</text>']
    names = sorted(by_minute[last], key=lambda name: -sum(values.get(name, 0) for values in by_minute.values()))
    for row, (name, colour) in enumerate(zip(names, LINE_COLOURS, strict=False)):
        points = [(x + PLOT_WIDTH * minute / last, y - PLOT_HEIGHT * values.get(name, 0) / highest)
                  for minute, values in by_minute.items()]
        shapes.append(f'<polyline points="{" ".join(f"{a:.0f},{b:.0f}" for a, b in points)}" fill="none" '
                      f'stroke="{colour}" stroke-width="2"/>'
                      f'<text x="{x + PLOT_WIDTH + 8}" y="{top + 46 + 18 * row}" fill="{colour}">{escape(name)}</text>')
    return shapes


def draw_timelines(samples: dict[float, dict[str, dict[str, float]]]) -> str:
    """`samples` has the value of each line of each panel, by the minute."""
    titles, height, shapes = list(samples[max(samples)]), PLOT_HEIGHT + 64, []
    for at, title in enumerate(titles):
        by_minute = {minute: panels[title] for minute, panels in samples.items()}
        shapes += draw_lines(title, by_minute, at % 2 * PANEL_WIDTH, at // 2 * height)
    return to_svg(2 * PANEL_WIDTH, (len(titles) + 1) // 2 * height, shapes)
