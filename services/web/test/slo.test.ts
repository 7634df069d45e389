import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SloReport } from '../src/generated/api.ts';
import { byConcern, stateOf } from '../src/home/slo.ts';

const fine: SloReport = {
  name: 'fine',
  service: 'shop',
  description: '',
  target: 0.99,
  windowSeconds: 2_592_000,
  since: null,
  source: 'rollups',
  good: 100,
  total: 100,
  sli: 1,
  budgetLeft: 1,
  page: false,
  ticket: false,
  absent: false,
  incomplete: false,
  windows: [],
  query: { total: '', good: '', bad: '' },
};

test('SLOs that burn come first', () => {
  const slos = [
    { ...fine, name: 'fast', page: true, ticket: true, budgetLeft: 0.9 },
    { ...fine, name: 'slow', ticket: true, budgetLeft: 0.2 },
    { ...fine, name: 'missed', budgetLeft: -1 },
    fine,
    { ...fine, name: 'new', total: 0, sli: null, budgetLeft: 1 },
  ];
  assert.deepEqual(byConcern([...slos].reverse()).slice(0, 3), slos.slice(0, 3));
  const states = slos.map(slo => stateOf(slo).text);
  assert.deepEqual(states, ['burns fast', 'burns slowly', 'missed', 'fine', 'no requests']);
});
