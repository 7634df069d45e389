import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { problemsOf } from '../src/cluster/state.ts';
import { closestName } from '../src/shell/tenants.ts';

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
    capacity: 1,
    replica: 1,
    disk: null,
    feature_levels: null,
  };
  const shard = {
    shard: 1,
    incarnation: 1,
    term: 1,
    watermark: 0,
    healthy: true,
    settled: true,
    lag: 0,
    replicas: [{ node: 'a', role: 'leader', replica: 1, last_index: 1, applied_index: 1 }],
  };
  const fine = {
    metastore: { leader: 'a', term: 1, voters: [] },
    clocks: null,
    nodes: [node],
    shards: [shard],
  };
  assert.deepEqual(problemsOf(fine), []);
  const ill = {
    ...fine,
    nodes: [{ ...node, alive: false }],
    shards: [{ ...shard, healthy: false, health: 'lost' as const, replicas: [] }],
  };
  assert.equal(problemsOf(ill).length, 2);
  assert.ok(problemsOf(ill)[1]?.startsWith('1 shards have no leader'));
});
