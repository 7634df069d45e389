import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { changesOf, verdict } from '../src/compare/changes.ts';
import type { OutlineResponse } from '../src/generated/api.ts';
import { positionOf, shortenedAxis } from '../src/trace/axis.ts';
import { criticalPath } from '../src/trace/critical.ts';
import { logsLink } from '../src/trace/logs.ts';
import { traceOf } from '../src/trace/outline.ts';
import { ticksOf } from '../src/trace/paint.ts';
import { findRepeats } from '../src/trace/repeats.ts';
import { foldedFrom, openLevel, revealed, rowOf, rowsOf, withAncestors } from '../src/trace/rows.ts';
import { groupsOf } from '../src/trace/statistics.tsx';

/** Spans as [parent, start, duration], and the parts of the critical path as [span, offset, duration]. */
function trace(spans: [number, number, number][], path: [number, number, number][] = []) {
  const outline: OutlineResponse = {
    traceID: '1'.repeat(32),
    startTimeUnixNano: '1000000000',
    durationNanos: Math.max(...spans.map(([, start, length]) => start + length)),
    spanCount: spans.length,
    services: ['shop', 'db'],
    names: ['GET /'],
    spans: {
      id: spans.map((_, at) => String(at).padStart(16, '0')),
      parent: spans.map(([parent]) => parent),
      hidden: spans.map(() => 0),
      service: spans.map((_, at) => at % 2),
      name: spans.map(() => 0),
      peer: spans.map(() => -1),
      host: spans.map(() => -1),
      kind: spans.map(() => 2),
      status: spans.map(() => 0),
      start: spans.map(([, start]) => start),
      duration: spans.map(([, , length]) => length),
    },
    events: { span: [1, 1], name: [0, 0], time: [10, 20] },
    links: [2],
    criticalPath: {
      span: path.map(([span]) => span),
      offset: path.map(([, offset]) => offset),
      duration: path.map(([, , duration]) => duration),
    },
  };
  return traceOf(outline);
}

// 0 ─┬ 1 ─ 2
//    └ 3
const SMALL = trace(
  [
    [-1, 0, 100],
    [0, 10, 40],
    [1, 20, 10],
    [0, 30, 50],
  ],
  [
    [0, 0, 30],
    [3, 0, 50],
    [0, 80, 20],
  ],
);

test('columns tell depth, descendants, own time and events', () => {
  assert.deepEqual([...SMALL.depth], [0, 1, 2, 1]);
  assert.deepEqual([...SMALL.after], [4, 3, 3, 4]);
  // The children of the first cover 10 to 80, and overlap.
  assert.deepEqual([...SMALL.own], [30, 30, 10, 50]);
  assert.deepEqual([...SMALL.firstEvent], [0, 0, 2, 2, 2]);
});

test('the parts of the critical path lie within their spans', () => {
  const path = criticalPath(SMALL);
  assert.deepEqual(
    path.map(({ span, from, to }) => [span, from, to]),
    [
      [0, 0, 30],
      [3, 30, 80],
      [0, 80, 100],
    ],
  );
});

test('a long chain and a wide trace take no time', () => {
  const deep = trace(Array.from({ length: 50_000 }, (_, at) => [at - 1, at, 100_000 - 2 * at]));
  assert.equal(openLevel(deep, foldedFrom(deep, 7)), 7);
});

test('folding hides what is below, and a link opens it again', () => {
  const folded = foldedFrom(SMALL, 1);
  assert.deepEqual([...rowsOf(SMALL, folded)], [0, 1, 3]);
  assert.deepEqual([...rowsOf(SMALL, revealed(SMALL, folded, 2))], [0, 1, 2, 3]);
  assert.equal(rowOf(rowsOf(SMALL, folded), 3), 2);
  assert.equal(rowOf(rowsOf(SMALL, folded), 2), -1);
  const found = withAncestors(SMALL, Uint8Array.from([0, 0, 1, 0]));
  assert.deepEqual([...rowsOf(SMALL, new Uint8Array(4), found)], [0, 1, 2]);
});

test('statistics add up', () => {
  const groups = groupsOf(SMALL, criticalPath(SMALL), false);
  assert.deepEqual(
    groups.map(({ service, spans, own, critical }) => [service, spans, own, critical]),
    [
      [0, 2, 40, 50],
      [1, 2, 80, 50],
    ],
  );
});

test('ticks are round', () => {
  assert.deepEqual(ticksOf(0, 182, 5), [0, 50, 100, 150]);
  assert.ok(ticksOf(0, 0, 5).length <= 1);
});

test('a pattern gives links to the web only', () => {
  const named = { traceId: 'a b', spanId: '1', service: 'x', from: 0, to: 1 };
  assert.equal(
    logsLink('https://logs/?q={traceId}&f={from}&{other}', named),
    'https://logs/?q=a%20b&f=1969-12-31T23%3A59%3A00.000Z&{other}',
  );
  assert.equal(logsLink('javascript:alert({traceId})', named), undefined);
  assert.equal(logsLink('', named), undefined);
});

test('a comparison begins with what explains the difference', () => {
  const slow = trace(
    [
      [-1, 0, 400],
      [0, 10, 340],
      [1, 20, 10],
    ],
    [
      [0, 0, 10],
      [1, 0, 10],
      [2, 0, 10],
      [1, 20, 320],
      [0, 350, 50],
    ],
  );
  const changes = changesOf(SMALL, slow);
  assert.deepEqual(
    changes.map(({ service, longer }) => [service, longer]),
    [
      ['db', 280],
      ['shop', 20],
    ],
  );
  assert.deepEqual(changes.map(verdict), ['fewer calls', '']);
});

test('repeats fold although they alternate with others, but a failure keeps its row', () => {
  const loop = trace([
    [-1, 0, 200],
    ...Array.from({ length: 12 }, (_, at): [number, number, number] => [0, at * 10, at + 1]),
  ]);
  loop.status[5] = 2;
  const repeats = findRepeats(loop);
  assert.deepEqual(repeats.get(11), { spans: [1, 3, 7, 9, 11], end: 111, total: 31, longest: 11 });
  assert.deepEqual([...rowsOf(loop, new Uint8Array(13), undefined, repeats)], [0, 1, 2, 5]);
});

test('only long gaps without any span are shortened, and spans keep their lengths', () => {
  const axis = shortenedAxis(
    trace([
      [-1, 0, 40e6],
      [0, 50e6, 10e6],
      [0, 60e9, 40e6],
    ]),
  );
  assert.deepEqual(
    [50e6, 60e6, 60e9, 60.04e9].map(time => positionOf(axis, time)),
    [50e6, 60e6, 72e6, 112e6],
  );
  assert.equal(axis.length, 112e6);
  assert.deepEqual(
    shortenedAxis(
      trace([
        [-1, 0, 61e9],
        [0, 0, 1e6],
        [0, 60e9, 1e6],
      ]),
    ).gaps,
    [],
  );
});
