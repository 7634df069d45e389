import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { differencesOf } from '../src/search/difference.ts';
import {
  boxBetween,
  cornersOf,
  durationsOf,
  gridOf,
  readBox,
  stepOf,
  ticksOf,
  written,
} from '../src/search/heat.ts';
import { excerptsOf } from '../src/search/highlight.ts';
import { slowThreshold } from '../src/search/operations.ts';
import { drawnQuery, groupSeries } from '../src/search/series.ts';

const RANGE = { from: 0, to: 600_000 };
const bucket = (bound: number, counts: [number, number][]) => ({
  labels: [{ key: '__bucket', value: { doubleValue: bound } }],
  samples: counts.map(([second, value]) => ({ timestampMs: String(second * 1000), value })),
});

test('series become a grid of durations over time', () => {
  const heat = gridOf([bucket(0.25, [[60, 3]]), bucket(1, [[600, 5]])], RANGE, 60);
  assert.deepEqual(heat.bounds, [0.25, 0.5, 1]);
  assert.equal(heat.times.length, 10);
  assert.equal(heat.counts[0], 3);
  assert.equal(heat.counts[2 * 10 + 9], 5);
  assert.equal(heat.most, 5);
  assert.equal(gridOf([], RANGE, 60).most, 0);
});

test('a box is where it was drawn, and survives its link', () => {
  const heat = gridOf([bucket(0.25, [[60, 3]]), bucket(1, [[600, 5]])], RANGE, 60);
  const frame = { width: 150, height: 100, left: 40, bottom: 10 };
  const box = boxBetween(heat, frame, [95, 32], [150, 2]);
  assert.deepEqual([box.low, box.high], [0.5, 1]);
  assert.deepEqual(readBox(written(box)), { ...box, from: Math.round(box.from), to: Math.round(box.to) });
  const [left, top, right, bottom] = cornersOf(heat, frame, box);
  assert.deepEqual([left, top, right, bottom].map(Math.round), [95, 0, 150, 30]);
  for (const text of [null, '', '1_2', '2_1_0_1', 'a_b_c_d']) assert.equal(readBox(text), undefined);
});

test('steps are round and give at most so many columns', () => {
  assert.equal(stepOf(RANGE, 90), 10);
  assert.equal(stepOf({ from: 0, to: 7 * 864e5 }, 90), 7200);
});

test("a box has the server's bounds, which are powers of two in nanoseconds", () => {
  const heat = gridOf([bucket(0.536870912, [[60, 3]]), bucket(1.073741824, [[600, 5]])], RANGE, 60);
  const box = boxBetween(heat, { width: 150, height: 100, left: 40, bottom: 10 }, [40, 0], [150, 40]);
  assert.deepEqual(durationsOf(box), ['duration > 536870912ns', 'duration <= 1073741824ns']);
});

const label = (key: string, stringValue: string) => ({ key, value: { stringValue } });

/** The series of `compare()` for 100 selected spans and 1,000 others. */
function compared(...values: [field: string, value: string, selected: number, rest: number][]) {
  const of = (type: string, key: string, text: string, value: number) =>
    value > 0 ? [{ labels: [label('__meta_type', type), label(key, text)], value }] : [];
  return [
    ...of('selection_total', 'name', 'nil', 100),
    ...of('baseline_total', 'name', 'nil', 1000),
    ...values.flatMap(([key, text, selected, rest]) => [
      ...of('selection', key, text, selected),
      ...of('baseline', key, text, rest),
    ]),
  ];
}

test('version, region and pod come first, and what says nothing is left out', () => {
  const { fields } = differencesOf(
    compared(
      ['span.cache.hit', 'no', 100, 0],
      ['resource.k8s.pod.name', 'p"1', 90, 100],
      ['resource.host.name', 'h1', 90, 100],
      ['resource.cloud.region', 'eu', 80, 500],
      ['resource.service.version', '2', 70, 300],
      ['resource.service.version', '1', 30, 700],
      ['name', 'GET', 100, 1000],
      ['span.tier', 'gold', 36, 300],
      ['span.user', 'jo', 2, 0],
    ),
  );
  assert.deepEqual(
    fields.map(({ values }) => values.map(({ condition }) => condition.value).join()),
    ['"2"', '"eu"', '"p\\"1"', '"no"'],
  );
});

test('a value that is cut from the list of the others does not count as absent there', () => {
  const series = compared(['span.user', 'a', 20, 0], ['span.user', 'b', 0, 200]);
  assert.equal(differencesOf(series).fields.length, 1);
  const cut = { labels: [label('__meta_error', '__too_many_values__'), label('span.user', 'nil')], value: 0 };
  assert.deepEqual(differencesOf([...series, cut]).fields, []);
});

test('slow begins in a clear gap between durations, or else at p90', () => {
  assert.equal(slowThreshold([0.009, 0.01, 1, 1.1, 1.2, 1.3]), 0.1);
  assert.equal(slowThreshold([1, 1.2, 1.5, 1.8, 2, 3]), 1.8);
});

test('matches are marked by code points, and their positions are not an attribute', () => {
  const attributes = [
    label('status', 'error'),
    label('span.a b', '🚀🚀 Timeout after retry'),
    label('clew.highlight', 'span.a b[3:10]'),
  ];
  const shown = excerptsOf(attributes, ['timeout', 'RETRY']).map(
    ({ field, segments }) =>
      `${field}: ${segments.map(({ text, marked }) => (marked ? `[${text}]` : text)).join('')}`,
  );
  assert.deepEqual(shown, ['span.a b: 🚀🚀 [Timeout] after [retry]', 'status: error']);
});

test('quantiles become columns, whose totals do not come from the steps', () => {
  const labels = (p: number) => [label('name', 'a'), { key: 'p', value: { doubleValue: p } }];
  const { columns, groups } = groupSeries(
    [
      { labels: labels(0.999), value: 9 },
      { labels: labels(0.5), value: 2 },
    ],
    [{ labels: labels(0.5), samples: [{ timestampMs: '60000', value: 7 }] }],
  );
  assert.deepEqual(columns, ['p50', 'p99.9']);
  assert.deepEqual(
    groups.map(({ totals, samples }) => [totals.get('p50'), samples.get('p50')?.get(60)]),
    [[2, 7]],
  );
});

test('of many series, only those that can be drawn are fetched step by step', () => {
  const many = Array.from({ length: 200 }, (_, at) => ({ labels: [label('name', `n${at}`)], value: at }));
  const names = (query: string, only: string | null) => drawnQuery(query, many, only).match(/n\d+/g) ?? [];
  assert.equal(names('{} | rate() by (name)', null).length, 10);
  assert.deepEqual(names('{} | rate() by (name)', 'name="n3"').slice(-2), ['n190', 'n3']);
  assert.equal(names('({ .a } | rate() by (name)) / ({} | rate() by (name))', null).length, 20);
  assert.deepEqual(names('{} | rate() by (name) | topk(200)', null), []);
  assert.deepEqual(names('({} | rate() by (name)) / ({} | rate())', null), []);
});

test('the axis of the heatmap has round values', () => {
  const heat = gridOf([bucket(0.008388608, [[60, 3]]), bucket(137.438953472, [[600, 5]])], RANGE, 60);
  assert.deepEqual(ticksOf(heat, 2, true), [0.01, 0.1, 1, 10, 60]);
  assert.deepEqual(ticksOf(heat, 1.5, false), [0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100]);
});
