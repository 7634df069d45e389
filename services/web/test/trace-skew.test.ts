import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLIENT, CONSUMER, ERROR, PRODUCER, SERVER } from '../src/trace/otlp.ts';
import { adjustedTraceOf, peerOf, type Trace } from '../src/trace/outline.ts';

const MS = 1e6;
const INTERNAL = 1;

/** Times are milliseconds. */
type Row = [parent: number, service: string, kind: number, start: number, length: number, more?: More];
type More = { host?: string; peer?: string; status?: number };

function trace(...rows: Row[]): Trace {
  const services = [...new Set(rows.map(row => row[1]))];
  const names = ['op', ...rows.flatMap(row => [row[5]?.host ?? '', row[5]?.peer ?? ''])];
  const named = (name?: string) => (name ? names.indexOf(name) : -1);
  return adjustedTraceOf({
    traceID: '1'.repeat(32),
    startTimeUnixNano: String(1000 * MS),
    durationNanos: Math.max(...rows.map(row => row[3] + row[4])) * MS,
    spanCount: rows.length,
    services,
    names,
    spans: {
      id: rows.map((_, at) => String(at)),
      parent: rows.map(row => row[0]),
      hidden: rows.map(() => 0),
      service: rows.map(row => services.indexOf(row[1])),
      name: rows.map(() => 0),
      peer: rows.map(row => named(row[5]?.peer)),
      host: rows.map(row => named(row[5]?.host)),
      kind: rows.map(row => row[2]),
      status: rows.map(row => row[5]?.status ?? 0),
      start: rows.map(row => row[3] * MS),
      duration: rows.map(row => row[4] * MS),
    },
    events: { span: [1], name: [0], time: [(rows[1]?.[3] ?? 0) * MS] },
    links: [1],
  });
}

const millis = (column: Float64Array | undefined) => [...(column ?? [])].map(nanos => nanos / MS);

test('a callee whose clock is behind moves into its caller, with the spans below it', () => {
  const adjusted = trace(
    [-1, 'shop', SERVER, 19, 43],
    [0, 'shop', CLIENT, 20, 40],
    [1, 'stock', SERVER, 0, 36, { host: 'b' }],
    [2, 'stock', INTERNAL, 5, 10, { host: 'b' }],
  );
  assert.deepEqual([adjusted.duration / MS, adjusted.startedAt], [43, 1019]);
  assert.deepEqual(millis(adjusted.start), [0, 1, 3, 8]);
  assert.deepEqual(millis(adjusted.own), [3, 4, 26, 10]);
  assert.deepEqual(adjusted.adjustment?.skews, [{ service: 'stock', host: 'b', offset: 22 * MS }]);
  assert.equal(adjusted.adjustment?.recorded.duration, 62 * MS);
});

test('a clock that is ahead is adjusted, and a third host that is right stays', () => {
  const { adjustment } = trace(
    [-1, 'a', CLIENT, 0, 40],
    [0, 'b', SERVER, 505, 30],
    [1, 'b', CLIENT, 510, 20],
    [2, 'c', SERVER, 11, 10],
  );
  assert.deepEqual(millis(adjustment?.offsets), [0, -500, -500, 0]);
});

test('all calls to a host get one offset, also one that would have fitted', () => {
  const { adjustment } = trace(
    [-1, 'a', SERVER, 0, 200],
    [0, 'a', CLIENT, 0, 100],
    [1, 'b', SERVER, 30, 20],
    [0, 'a', CLIENT, 100, 20],
    [3, 'b', SERVER, 92, 16],
  );
  assert.deepEqual(millis(adjustment?.offsets), [0, 0, 10, 0, 10]);
});

test('instances that cannot be told apart are adjusted call by call', () => {
  const { adjustment } = trace(
    [-1, 'a', SERVER, 0, 200],
    [0, 'a', CLIENT, 0, 20],
    [1, 'b', SERVER, 1, 16],
    [0, 'a', CLIENT, 100, 20],
    [3, 'b', SERVER, 52, 16],
  );
  assert.deepEqual(millis(adjustment?.offsets), [0, 0, 0, 0, 50]);
});

test('siblings are sorted again, and keep their events and links', () => {
  const adjusted = trace([-1, 'a', SERVER, 50, 100], [0, 'b', SERVER, 0, 20], [0, 'a', INTERNAL, 55, 10]);
  assert.deepEqual(adjusted.ids, ['0', '2', '1']);
  assert.deepEqual(millis(adjusted.own), [70, 10, 20]);
  assert.deepEqual([[...adjusted.firstEvent], millis(adjusted.eventTime)], [[0, 0, 0, 1], [40]]);
  assert.deepEqual(adjusted.linking, [2]);
});

test('what can really lie outside of its parent is left alone', () => {
  const cases: Record<string, [Row, Row]> = {
    'a late consumer': [
      [-1, 'a', PRODUCER, 0, 10],
      [0, 'b', CONSUMER, 500, 5],
    ],
    'a consumer that polls': [
      [-1, 'a', CLIENT, 50, 10],
      [0, 'b', CONSUMER, 0, 5],
    ],
    'a background job': [
      [-1, 'a', SERVER, 0, 10],
      [0, 'b', INTERNAL, 30, 5],
    ],
    'a timeout': [
      [-1, 'a', CLIENT, 0, 100, { status: ERROR }],
      [0, 'b', SERVER, 90, 50],
    ],
    'a server that works on': [
      [-1, 'a', CLIENT, 0, 10],
      [0, 'b', SERVER, 1, 50],
    ],
    'a span that ends just after its response': [
      [-1, 'a', CLIENT, 0, 10],
      [0, 'b', SERVER, 1, 9.5],
    ],
    'one host': [
      [-1, 'a', CLIENT, 0, 10, { host: 'h' }],
      [0, 'b', SERVER, 9, 5, { host: 'h' }],
    ],
  };
  for (const [name, rows] of Object.entries(cases)) assert.equal(trace(...rows).adjustment, undefined, name);
});

test('the peer is the service that answered, or else what the attributes name', () => {
  const calls = trace(
    [-1, 'a', SERVER, 0, 50],
    [0, 'a', CLIENT, 0, 20, { peer: '10.0.0.1' }],
    [1, 'b', SERVER, 1, 16],
    [0, 'a', CLIENT, 30, 5, { peer: 'orders-db' }],
  );
  assert.deepEqual(
    [0, 1, 2, 3].map(at => peerOf(calls, at)),
    [undefined, 'b', undefined, 'orders-db'],
  );
});
