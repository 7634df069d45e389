import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SloReport } from '../src/generated/api.ts';
import { badRequests, byConcern, objectiveText, stateOf } from '../src/slos/slo.ts';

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
  health: 'fine',
  page: false,
  ticket: false,
  absent: false,
  incomplete: false,
  windows: [],
  query: { total: '', good: '', bad: '' },
};

test('SLOs with alerts come first, whatever their budget', () => {
  const slos: SloReport[] = [
    { ...fine, health: 'burns_fast', budgetLeft: 0.9 },
    { ...fine, health: 'silent' },
    { ...fine, health: 'missed', budgetLeft: -1 },
    { ...fine, budgetLeft: 0.2 },
    fine,
  ];
  assert.deepEqual(byConcern([...slos].reverse()), slos);
  const states = slos.map(slo => stateOf(slo).text);
  assert.deepEqual(states, ['burns fast', 'silent', 'missed', 'fine', 'fine']);
});

test('an SLO says what it measures', () => {
  const says = (total: string, good: string) => objectiveText({ ...fine, query: { total, good, bad: '' } });
  const own = 'resource.service.name = "shop" && name = "GET /{id}" && (kind = server || kind = consumer)';
  assert.equal(
    says(`{ ${own} }`, `{ (${own}) && status != error && duration <= 500ms }`),
    'Over 30d, 99% of the requests for "GET /{id}" that shop handles must succeed within 500ms.',
  );
  const vip = `${own} && span.vip = true`;
  assert.equal(
    says(`{ ${vip} }`, `{ ${vip} && status != error }`),
    'Over 30d, 99% of the spans that match the filter for requests must succeed.',
  );
  assert.ok(says(`{ ${own} }`, '{ span.code < 500 }').endsWith('must match the filter for good ones.'));
});

test('the link to bad requests covers the time in which they were counted', () => {
  const slo = { ...fine, good: 93, query: { ...fine.query, bad: '{ status = error }' } };
  const [now, end] = [3_000_010_000, 3_000_060];
  assert.deepEqual(badRequests({ ...slo, since: 600 }, now), { count: 7, q: slo.query.bad, start: 600, end });
  assert.equal(badRequests(slo, now).start, end - slo.windowSeconds);
});
