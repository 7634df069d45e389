// Reads times as people type or paste them: `18:20`, `yesterday 6pm`, `15 min ago`, `31/Jan/2026:10:30:00 +0100`.
import type { Written } from './time.ts';

const UNITS: [pattern: RegExp, symbol: string, milliseconds: number][] = [
  [/^(w|weeks?)$/, 'w', 6048e5],
  [/^(d|days?)$/, 'd', 864e5],
  [/^(h|hrs?|hours?)$/, 'h', 36e5],
  [/^(m|mins?|minutes?)$/, 'm', 6e4],
  [/^(s|secs?|seconds?)$/, 's', 1e3],
];
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const DAY = 864e5;
/** The last moment that a `Date` prints with a year of four digits. */
const MOMENT_MAX = Date.UTC(9999, 11, 30);

const TIME_OF_DAY =
  /(?:^|[\st:,])(\d{1,2})(?::(\d\d)(?::(\d\d)(?:[.,](\d+))?)?\s*([ap]m)?|\s*([ap]m))\s*(z|utc|gmt)?\s*(?:([+-]\d\d):?(\d\d)?)?$/;

/** The milliseconds before now that `now-1h`, `-90m`, `1h 30m`, `last hour` or `2 days ago` name. */
function parseAge(text: string): number | undefined {
  if (text === 'now') return 0;
  const amounts = text
    .replace(/^(now\s*-|-|last\b|past\b)\s*|\s*\bago$/g, '')
    .replace(/^(an?\s+)?(?=[a-z]{3})/, '1');
  if (!/^(\d+(\.\d+)?\s*[a-z]+\s*)+$/.test(amounts)) return undefined;
  let age = 0;
  for (const [, count, word = ''] of amounts.matchAll(/([\d.]+)\s*([a-z]+)/g)) {
    const unit = UNITS.find(([pattern]) => pattern.test(word));
    if (!unit) return undefined;
    age += Number(count) * unit[2];
  }
  return age;
}

/** Unix time in seconds, milliseconds, microseconds or nanoseconds, told apart by their length. */
function parseUnixTime(text: string): number | undefined {
  const digits = /^(\d{9,19})(\.\d+)?$/.exec(text)?.[1]?.length;
  if (!digits) return undefined;
  return Number(text) * (digits <= 10 ? 1e3 : digits <= 13 ? 1 : digits <= 16 ? 1e-3 : 1e-6);
}

/** The midnight of a date, as if in UTC. `01/02/2026` is refused, because it means two different days. */
function parseDate(text: string, today: number): number | undefined {
  if (text === '' || text === 'today') return today;
  if (text === 'yesterday') return today - DAY;
  const {
    year,
    month = '',
    day,
  } = (
    /^(?<year>\d{4})[-/.](?<month>\d\d?)[-/.](?<day>\d\d?)$/.exec(text) ??
    /^(?<day>\d\d?)\.(?<month>\d\d?)\.(?<year>\d{4})$/.exec(text) ??
    /^(?:[a-z]{3},? )?(?<day>\d\d?)[ /-](?<month>[a-z]{3})[a-z]*(?:,?[ /-](?<year>\d{4}))?$/.exec(text) ??
    /^(?:[a-z]{3},? )?(?<month>[a-z]{3})[a-z]* (?<day>\d\d?)(?:,? (?<year>\d{4}))?$/.exec(text)
  )?.groups ?? {};
  const monthIndex = (Number(month) || MONTHS.indexOf(month) + 1) - 1;
  const thisYear = new Date(today).getUTCFullYear();
  const inYear = (number: number) => Date.UTC(number, monthIndex, Number(day));
  const date = inYear(year ? Number(year) : inYear(thisYear) > today ? thisYear - 1 : thisYear);
  // `Date` moves the 31st of April into May.
  return new Date(date).getUTCMonth() === monthIndex ? date : undefined;
}

/** A date, a time of day, or both. A time of day alone is its last occurrence up to `latest`. */
function parseCalendarTime(text: string, now: number, utc: boolean, latest: number): number | undefined {
  const time = TIME_OF_DAY.exec(text);
  const [, hour = '0', minute = '0', second = '0', fraction = '0'] = time ?? [];
  const [suffix, bareSuffix, zoneName, zoneHours, zoneMinutes = '0'] = time?.slice(5) ?? [];
  const half = suffix ?? bareSuffix;
  if (Number(hour) > (half ? 12 : 23) || Number(minute) > 59 || Number(second) > 59) return undefined;
  const hours = half ? (Number(hour) % 12) + (half === 'pm' ? 12 : 0) : Number(hour);
  const sinceMidnight =
    ((hours * 60 + Number(minute)) * 60 + Number(second)) * 1e3 + Math.round(Number(`0.${fraction}`) * 1e3);

  const offsetAt = (at: number) => {
    if (zoneHours) return Number(zoneHours) * 36e5 + Number(zoneHours[0] + zoneMinutes) * 6e4;
    return utc || zoneName ? 0 : -new Date(at).getTimezoneOffset() * 6e4;
  };
  const midnightOf = (at: number) => Math.floor((at + offsetAt(at)) / DAY) * DAY;
  // The offset is looked up twice, as daylight saving time may begin or end between the two.
  const on = (date: number) => date + sinceMidnight - offsetAt(date + sinceMidnight - offsetAt(date));

  const dateText = text.slice(0, time?.index).replace(/(,| at)$/, '');
  if (time && dateText === '') {
    const date = midnightOf(latest);
    return on(date) <= latest ? on(date) : on(date - DAY);
  }
  const date = parseDate(dateText, midnightOf(now));
  return date === undefined ? undefined : on(date);
}

const normalise = (text: string) => text.trim().toLowerCase().replace(/\s+/g, ' ');

/** The moment that a text names, or nothing if it names none. `utc` is how a time without a zone is read. */
export function moment(text: string, now: number, utc: boolean, latest = now): number | undefined {
  const plain = normalise(text);
  if (plain === '') return undefined;
  const age = parseAge(plain);
  const at =
    age === undefined ? (parseUnixTime(plain) ?? parseCalendarTime(plain, now, utc, latest)) : now - age;
  return at !== undefined && at >= 0 && at <= MOMENT_MAX ? at : undefined;
}

/** A time as links have it, which means the same in every zone: `now-90m`, or RFC 3339. */
function formatForLink(text: string, at: number): string {
  const age = parseAge(normalise(text));
  if (age === undefined) return new Date(at).toISOString();
  if (age === 0) return 'now';
  const [, symbol, length] = UNITS.find(([, symbol, length]) => symbol !== 'w' && age % length === 0) ?? [
    0,
    's',
    1e3,
  ];
  return `now-${age / length}${symbol}`;
}

/** A typed range in the form of links, or what is wrong with it. An empty end means now. */
export function parseRange(typed: Written, now: number, utc: boolean): Written | { problem: string } {
  const examples = 'use 18:20, yesterday 6pm, 15m ago, 2026-01-31 10:00 or Unix time';
  const from = moment(typed.from, now, utc);
  if (from === undefined) return { problem: `Invalid start: ${examples}` };
  const end = typed.to.trim() || 'now';
  // A time of day as the end follows the start: on the same day, or soon after midnight.
  const next = moment(end, now, utc, from + DAY);
  const isOnSameDay = (at: number) => moment('0:00', now, utc, at) === moment('0:00', now, utc, from);
  const follows = next !== undefined && (isOnSameDay(next) || next - from <= DAY / 2);
  const to = follows ? next : moment(end, now, utc);
  if (to === undefined) return { problem: `Invalid end: ${examples}` };
  if (from >= to) return { problem: 'The start must be before the end' };
  return { from: formatForLink(typed.from, from), to: formatForLink(end, to) };
}
