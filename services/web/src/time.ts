// Times, durations and the steps of charts: how they are shown.

/** A range as it is written in a link: `now-1h` moves with the clock, `2026-01-31T10:00:00Z` does not. */
export interface Written {
  from: string;
  to: string;
}

/** The same in milliseconds since 1970. */
export interface Span {
  from: number;
  to: number;
}

/** A range as a link writes it if it does not move with the clock. */
export function fixedRange({ from, to }: Span): Written {
  return { from: new Date(from).toISOString(), to: new Date(to).toISOString() };
}

const RELATIVE = /^now-(\d+)([smhdw])$/;
const WORDS: Record<string, string> = { s: 'second', m: 'minute', h: 'hour', d: 'day', w: 'week' };

/** A range in words. */
export function describe(range: Written, show: (time: string) => string): string {
  const found = RELATIVE.exec(range.from);
  if (found?.[1] && found[2] && range.to === 'now') {
    const word = WORDS[found[2]];
    return found[1] === '1' ? `Last ${word}` : `Last ${found[1]} ${word}s`;
  }
  return `${show(range.from)} – ${show(range.to)}`;
}

const two = (number: number) => String(number).padStart(2, '0');

export interface Parts {
  date: string;
  time: string;
  fraction: string;
}

/** Date, time and milliseconds in the zone that the viewer chose. */
export function partsOf(at: number, utc: boolean): Parts {
  const moved = new Date(utc ? at : at - new Date(at).getTimezoneOffset() * 6e4);
  if (Number.isNaN(moved.getTime())) return { date: '?', time: '?', fraction: '' };
  return {
    date: `${moved.getUTCFullYear()}-${two(moved.getUTCMonth() + 1)}-${two(moved.getUTCDate())}`,
    time: `${two(moved.getUTCHours())}:${two(moved.getUTCMinutes())}:${two(moved.getUTCSeconds())}`,
    fraction: String(moved.getUTCMilliseconds()).padStart(3, '0'),
  };
}

/** A duration in nanoseconds with three digits: `1.23 ms`. */
export function duration(nanos: number): string {
  if (nanos === 0) return '0';
  const size = Math.abs(nanos);
  if (size < 1e3) return `${Math.round(nanos)} ns`;
  if (size < 999.5e3) return `${three(nanos / 1e3)} µs`;
  if (size < 999.5e6) return `${three(nanos / 1e6)} ms`;
  if (size < 90e9) return `${three(nanos / 1e9)} s`;
  const seconds = Math.round(nanos / 1e9);
  if (size < 3600e9) return `${Math.floor(seconds / 60)}m ${two(seconds % 60)}s`;
  return `${Math.floor(seconds / 3600)}h ${two(Math.floor((seconds % 3600) / 60))}m`;
}

/** A number of seconds as settings write it, in the largest unit that divides it: `14d`, `90m`. */
export function period(seconds: number): string {
  const units = Object.entries({ d: 86_400, h: 3_600, m: 60 });
  const [unit, length] = units.find(([, length]) => seconds % length === 0) ?? ['s', 1];
  return `${seconds / length}${unit}`;
}

const UTC_TIME = String.raw`(?:\d{4}-\d\d-\d\d )?\d\d:\d\d`;
const UTC_PHRASE = new RegExp(
  String.raw`\b(since|from|between) (${UTC_TIME})(?: (to|and) (${UTC_TIME}))? UTC\b`,
  'g',
);

/**
 * Moves the times in a text of the server, such as `since 17:00 UTC`, to the zone of the browser. Those
 * without a date get the offset of the day of `near`.
 */
export function inLocalTime(text: string, near: number): string {
  return text.replace(UTC_PHRASE, (whole, word: string, start: string, joint?: string, end?: string) => {
    let day = partsOf(near, true).date;
    const move = (written: string) => {
      const hasDate = written.includes(' ');
      if (hasDate) day = written.slice(0, 10);
      const { date, time } = partsOf(Date.parse(`${day}T${written.slice(-5)}Z`), false);
      return `${hasDate ? `${date} ` : ''}${time.slice(0, 5)}`;
    };
    const moved = `${word} ${move(start)}${end ? ` ${joint} ${move(end)}` : ''}`;
    return moved.includes('?') || `${moved} UTC` === whole ? whole : moved;
  });
}

function three(value: number): string {
  const size = Math.abs(value);
  return value.toFixed(size < 9.995 ? 2 : size < 99.95 ? 1 : 0);
}

/** A count with all of its digits. */
export const exactCount = (count: number) => Math.round(count).toLocaleString('en-US');

export const countOf = (count: number, noun: string) =>
  `${exactCount(count)} ${noun}${count === 1 ? '' : 's'}`;

/** A count or rate, short: `1.2k`. */
export function short(value: number): string {
  const size = Math.abs(value);
  if (size >= 999.5e6) return `${three(value / 1e9)}G`;
  if (size >= 999.5e3) return `${three(value / 1e6)}M`;
  if (size >= 999.5) return `${three(value / 1e3)}k`;
  if (Number.isInteger(value)) return String(value);
  return size < 0.01 ? value.toPrecision(1) : three(value);
}

/** Always per second, so that rates can be compared across rows and pages. */
export function formatRate(perSecond: number): string {
  return perSecond > 0 && perSecond < 0.001 ? '<0.001/s' : `${short(perSecond)}/s`;
}

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

/** A number of bytes: `1.50 GiB`. */
export function bytes(count: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), BYTE_UNITS.length - 1);
  return `${power === 0 ? count : three(count / 1024 ** power)} ${BYTE_UNITS[power]}`;
}

/** A share in percent, which only says 0% of none, and 100% of all. */
export function percent(share: number): string {
  if (share === 0) return '0%';
  if (share < 0.001) return '<0.1%';
  // A quotient of sums may miss 1 by a rounding error.
  const isNearlyAll = share >= 0.995 && share < 1 - 1e-9;
  if (isNearlyAll && share > 0.999) return '>99.9%';
  return `${(share * 100).toFixed(share < 0.0995 || isNearlyAll ? 1 : 0)}%`;
}

/** SDKs and collectors send in batches. */
const ARRIVAL_SECONDS = 10;

/**
 * How many steps are over, if each ends `length` seconds after its time. One that is not lacks spans, above
 * all slow ones, so a line to it would look like a recovery.
 */
export function countComplete(times: number[], length: number, now = Date.now()): number {
  return times.filter(time => time + length + ARRIVAL_SECONDS <= now / 1e3).length;
}

/** For a sparkline, which has no room to mark a step. */
export function completeValues<T>(values: T[], start: string, step: number): T[] {
  const starts = values.map((_, at) => Date.parse(start) / 1e3 + at * step);
  return values.slice(0, countComplete(starts, step) || values.length);
}
