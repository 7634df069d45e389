import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { problemsOf } from '../src/cluster/state.ts';
import { compareByConcern, isFailing, type ServiceRow } from '../src/home/ranking.ts';
import { closestName } from '../src/shell/tenants.ts';

const service = (name: string, requests: number, failures = 0): ServiceRow => ({
  name,
  handlesRequests: true,
  requests,
  failures,
});

test('causes come first, then services by the requests that suffer, then by traffic', () => {
  const shift = { before: 0.02, after: 0.4, requests: 900 };
  const order = [
    { ...service('cause', 100), causeRank: 0 },
    service('failing', 5_000, 400),
    { ...service('slower', 3_000), latency: { p50: 0.02, p99: 0.5, shift } },
    service('small and failing', 20, 10),
    service('busy', 100_000, 30),
    service('two stray errors', 3, 2),
  ];
  assert.deepEqual([...order].reverse().sort(compareByConcern), order);
});

test('a service is failing only if enough requests prove it', () => {
  const cases = [service('', 2, 2), service('', 400, 5), service('', 5, 5), service('', 10_000, 150)];
  assert.deepEqual(cases.map(isFailing), [false, false, true, true]);
});

test('a mistyped tenant is matched with a similar one', () => {
  const meant = (typed: string) => closestName(typed, ['billing', 'shop', 'a']);
  assert.deepEqual(['shpo', 'Shop', 'biling', 'other', 'b'].map(meant), [
    'shop',
    'shop',
    'billing',
    undefined,
    undefined,
  ]);
});

test('a cluster says what needs attention', () => {
  const node = {
    node: 'a',
    addr: '',
    zone: '',
    state: 'active',
    alive: true,
    leaving: false,
    silent_ms: 1,
    clock_ahead_seconds: 0,
  };
  const shard = {
    shard: 1,
    watermark: 0,
    healthy: true,
    settled: true,
    lag: 0,
    replicas: [{ node: 'a', role: 'leader' }],
  };
  const fine = {
    metastore: { leader: 'a', voters: [] },
    feature_level: { level: 4, next: 4, held_by: '' },
    clocks: null,
    nodes: [node],
    shards: [shard],
  };
  assert.deepEqual(problemsOf(fine), []);
  const ill = {
    ...fine,
    nodes: [{ ...node, alive: false }],
    shards: [{ ...shard, healthy: false, replicas: [] }],
  };
  assert.equal(problemsOf(ill).length, 2);
});
