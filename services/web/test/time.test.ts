import assert from 'node:assert/strict';
import { test } from 'node:test';
import { moment, parseRange } from '../src/moment.ts';
import { bytes, duration, formatRate, inLocalTime, partsOf, percent, short } from '../src/time.ts';

const NOW = Date.UTC(2026, 0, 31, 12);

test('rates are per second, however low', () => {
  assert.deepEqual([0, 1e-5, 1 / 60, 2_500].map(formatRate), ['0/s', '<0.001/s', '0.02/s', '2.50k/s']);
});

test('times are read as people write them', () => {
  const cases: [string, number | undefined][] = [
    ['now', NOW],
    ['now-15m', NOW - 9e5],
    ['Now - 2d', NOW - 1728e5],
    ['2026-01-31', Date.UTC(2026, 0, 31)],
    ['2026-01-31 10:30', Date.UTC(2026, 0, 31, 10, 30)],
    ['2026-01-31T10:30:00.5Z', Date.UTC(2026, 0, 31, 10, 30, 0, 500)],
    ['2026-01-31T10:30:00+02:00', Date.UTC(2026, 0, 31, 8, 30)],
    ['1769860800', NOW],
    ['1769860800000', NOW],
    ['1769860800000000000', NOW],
    ['10:20', Date.UTC(2026, 0, 31, 10, 20)],
    ['18:20', Date.UTC(2026, 0, 30, 18, 20)],
    ['9:05:30', Date.UTC(2026, 0, 31, 9, 5, 30)],
    ['6:20 PM', Date.UTC(2026, 0, 30, 18, 20)],
    ['12am', Date.UTC(2026, 0, 31)],
    ['10:00 -03:30', Date.UTC(2026, 0, 30, 13, 30)],
    ['yesterday', Date.UTC(2026, 0, 30)],
    ['Yesterday at 6pm', Date.UTC(2026, 0, 30, 18)],
    ['today 18:20', Date.UTC(2026, 0, 31, 18, 20)],
    ['15m', NOW - 9e5],
    ['-1h30m', NOW - 54e5],
    ['15 minutes ago', NOW - 9e5],
    ['an hour ago', NOW - 36e5],
    ['last hour', NOW - 36e5],
    ['2026/01/31 10:30:00,250 UTC', Date.UTC(2026, 0, 31, 10, 30, 0, 250)],
    ['31.01.2026 10:30', Date.UTC(2026, 0, 31, 10, 30)],
    ['31/Jan/2026:10:30:00 +0100', Date.UTC(2026, 0, 31, 9, 30)],
    ['Sat, 31 Jan 2026 10:30:00 GMT', Date.UTC(2026, 0, 31, 10, 30)],
    ['Dec 24 10:30', Date.UTC(2025, 11, 24, 10, 30)],
    ['01/02/2026', undefined],
    ['2026-04-31', undefined],
    ['25:00', undefined],
    ['13pm', undefined],
    ['15', undefined],
    ['now-9999999w', undefined],
    ['2026-13-01', undefined],
    ['', undefined],
  ];
  for (const [text, time] of cases) assert.equal(moment(text, NOW, true), time, text);
});

test('a typed range becomes one for links, or is refused with the reason', () => {
  const parse = (from: string, to: string) => Object.values(parseRange({ from, to }, NOW, true)).join(' ');
  assert.equal(parse('1h 30m ago', ''), 'now-90m now');
  assert.equal(parse('11:30', '12:30'), '2026-01-31T11:30:00.000Z 2026-01-31T12:30:00.000Z');
  assert.equal(parse('23:50', '0:10'), '2026-01-30T23:50:00.000Z 2026-01-31T00:10:00.000Z');
  assert.equal(parse('2026-01-05 8:00', '22:00'), '2026-01-05T08:00:00.000Z 2026-01-05T22:00:00.000Z');
  assert.equal(parse('11:30', '11:00'), 'The start must be before the end');
  assert.equal(parse('now', 'now-1h'), 'The start must be before the end');
  assert.ok(parse('soon', 'now').startsWith('Invalid start'));
});

test('numbers are short and do not lie', () => {
  const durations = [0, 12, 1_234, 999_600, 62_500_000, 1.5e9, 90e9, 7_380e9].map(duration);
  assert.deepEqual(durations, ['0', '12 ns', '1.23 µs', '1.00 ms', '62.5 ms', '1.50 s', '1m 30s', '2h 03m']);
  assert.deepEqual([0, 7, 0.5, 999.9, 12_345, 3e6].map(short), ['0', '7', '0.50', '1.00k', '12.3k', '3.00M']);
  assert.deepEqual([0, 900, 1_536, 3 * 1024 ** 3].map(bytes), ['0 B', '900 B', '1.50 KiB', '3.00 GiB']);
  assert.deepEqual([0, 0.0004, 0.034, 0.5].map(percent), ['0%', '<0.1%', '3.4%', '50%']);
});

test('a moment is shown in UTC if that is chosen', () => {
  assert.deepEqual(partsOf(NOW + 7, true), { date: '2026-01-31', time: '12:00:00', fraction: '007' });
});

test('the times in a text of the server move to the zone of the browser', () => {
  const before = process.env.TZ;
  process.env.TZ = 'America/New_York';
  for (const [text, expected] of [
    ['cart fails, since 17:00 UTC: look', 'cart fails, since 12:00: look'],
    ['failed from 2026-07-01 02:50 to 03:10 UTC', 'failed from 2026-06-30 22:50 to 23:10'],
    ['between 09:00 and 09:05 UTC', 'between 04:00 and 04:05'],
    ['"expired at 10:00 UTC" since 99:99 UTC', '"expired at 10:00 UTC" since 99:99 UTC'],
  ] as const) {
    assert.equal(inLocalTime(text, NOW), expected);
  }
  process.env.TZ = 'UTC';
  assert.equal(inLocalTime('since 17:00 UTC', NOW), 'since 17:00 UTC');
  if (before === undefined) delete process.env.TZ;
  else process.env.TZ = before;
});
