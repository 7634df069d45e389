// What a chart shows besides its lines. These are elements, so they can be read, focused and clicked.
import type { Layout } from './plot.ts';

/** The usual value, as a dashed line. */
export interface Baseline {
  value: number;
  label?: string;
}

/** A shaded period, in seconds since 1970. Without an end, it lasts to the end of the chart. */
export interface Period {
  from: number;
  to?: number;
}

/** A moment, in seconds since 1970, as a vertical line with a label. */
export interface Marker {
  time: number;
  label: string;
  kind: 'onset' | 'release' | 'marker';
}

/** A span that stands for a value of a series. One beyond the scale is shown at its edge. */
export interface Exemplar {
  time: number;
  value: number;
  colour: string;
  label: string;
  href: string;
}

export interface Annotations {
  baseline?: Baseline | undefined;
  period?: Period | undefined;
  markers?: Marker[] | undefined;
  exemplars?: Exemplar[] | undefined;
}

const MARKER_ROW_HEIGHT = 17;
const MARKER_ROWS = 2;
const LABEL_WIDTH_MAX = 180;

/** The room that markers need above the plot area. */
export const heightOfLabels = (markers: Marker[]) =>
  Math.min(markers.length, MARKER_ROWS) * MARKER_ROW_HEIGHT;

interface Props extends Annotations {
  layout: Layout;
  show: (value: number) => string;
}

export function Overlay({ layout, show, baseline, period, markers = [], exemplars = [] }: Props) {
  const { left, top, width, height, x, y } = layout;
  const clamp = (position: number, size: number) => Math.min(size, Math.max(0, position));
  const start = period ? clamp(x(period.from), width) : 0;
  const end = period?.to === undefined ? width : clamp(x(period.to), width);
  return (
    <div
      class="chart-overlay"
      style={{ left: `${left}px`, top: `${top}px`, width: `${width}px`, height: `${height}px` }}
    >
      {period && <div class="chart-period" style={{ left: `${start}px`, width: `${end - start}px` }} />}
      {baseline && (
        <div class="chart-baseline" style={{ top: `${y(baseline.value)}px` }}>
          <span>
            {baseline.label ?? 'Baseline'} {show(baseline.value)}
          </span>
        </div>
      )}
      {placeMarkers(markers, x, width).map(({ marker, position, row, isFlipped }) => (
        <div
          key={`${marker.time} ${marker.label}`}
          class={`chart-marker chart-${marker.kind === 'marker' ? 'mark' : marker.kind}${isFlipped ? ' chart-flipped' : ''}`}
          style={{
            left: `${position}px`,
            top: `${-MARKER_ROW_HEIGHT * (row === undefined ? 0 : row + 1)}px`,
          }}
          title={marker.label}
        >
          {row !== undefined && <span style={{ maxWidth: `${LABEL_WIDTH_MAX}px` }}>{marker.label}</span>}
        </div>
      ))}
      {exemplars.map(({ time, value, colour, label, href }) => (
        <a
          key={`${href} ${label}`}
          class="chart-exemplar"
          href={href}
          title={label}
          tabIndex={-1}
          style={{ left: `${clamp(x(time), width)}px`, top: `${clamp(y(value), height)}px`, color: colour }}
        >
          <span>{label}</span>
        </a>
      ))}
    </div>
  );
}

interface PlacedMarker {
  marker: Marker;
  position: number;
  /** The row of its label above the plot area. Without one, there was no room, and the label is a tooltip. */
  row: number | undefined;
  /** Whether the label is to the left of the line. */
  isFlipped: boolean;
}

/** Places the markers within the chart so that their labels do not overlap. Onsets choose first. */
export function placeMarkers(markers: Marker[], x: (time: number) => number, width: number): PlacedMarker[] {
  const rows = Array.from({ length: MARKER_ROWS }, (): [number, number][] => []);
  return markers
    .map(marker => ({ marker, position: x(marker.time) }))
    .filter(({ position }) => position >= 0 && position <= width)
    .sort((a, b) => Number(b.marker.kind === 'onset') - Number(a.marker.kind === 'onset'))
    .map(({ marker, position }) => {
      const size = Math.min(LABEL_WIDTH_MAX, 12 + 6.5 * marker.label.length);
      for (const [row, taken] of rows.entries()) {
        for (const isFlipped of [false, true]) {
          const [from, to] = isFlipped ? [position - size, position] : [position, position + size];
          if (from < 0 || to > width || taken.some(([start, end]) => from < end && start < to)) continue;
          taken.push([from, to]);
          return { marker, position, row, isFlipped };
        }
      }
      return { marker, position, row: undefined, isFlipped: false };
    });
}
