// The icons, drawn as lines on a grid of 16.

const PATHS = {
  clew: 'M8 1.5a6.5 6.5 0 1 0 6.2 8.4M3.2 4.6c3.6-.8 7.6.8 9.8 4M2 9.8c1.8-2.9 6-4.5 9.6-3.4M6.4 14.2c-.7-3.2 1-7.6 4.4-9.9M13.8 9.9c.4 1.7 1 2.6 1.9 3.6',
  refresh: 'M13.5 8a5.5 5.5 0 1 1-1.6-3.9M13.5 1.8v3h-3',
  settings: 'M2 4.5h6M11 4.5h3M2 11.5h3M8 11.5h6M9.5 3v3M6.5 10v3',
  chart: 'M2.5 2.5v11h11M5 10l2.5-3.5 2.5 2L13.5 4',
  clock: 'M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M8 4.8V8l2.2 1.6',
  copy: 'M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3',
  close: 'M4 4l8 8M12 4l-8 8',
  up: 'M4 10l4-4 4 4',
  down: 'M4 6l4 4 4-4',
  right: 'M6 4l4 4-4 4',
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M10.3 10.3l3.2 3.2',
  link: 'M9 3h4v4M13 3L7.5 8.5M11 9v4H3V5h4',
  chain: 'M7 4.5l1.3-1.3a3.1 3.1 0 0 1 4.5 4.5L11.5 9M9 11.5l-1.3 1.3a3.1 3.1 0 0 1-4.5-4.5L4.5 7M6 10l4-4',
  check: 'M3 8.5l3.2 3.2L13 4.8',
  alert: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.1',
  plus: 'M8 3v10M3 8h10',
  minus: 'M3 8h10',
  download: 'M8 2v8M4.8 7L8 10.2 11.2 7M3 13.5h10',
  user: 'M8 2.5a2.7 2.7 0 1 0 0 5.4 2.7 2.7 0 0 0 0-5.4M2.8 13.8c.6-2.6 2.6-3.8 5.2-3.8s4.6 1.2 5.2 3.8',
} as const;

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="glyph" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
