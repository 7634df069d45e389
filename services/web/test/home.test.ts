import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { verdictDetails } from '../src/diagnose/diagnosis.ts';
import type { DiagnoseResponse, IncidentReport } from '../src/generated/api.ts';
import { causeSource, withoutExpected } from '../src/home/causes.ts';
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

test('only in a large system do the incidents of the range stand in for the diagnosis', () => {
  const at = (minute: number) => new Date(minute * 60_000).toISOString();
  const range = { from: 60 * 60_000, to: 120 * 60_000 };
  const causes = [{ service: 'cart' }];
  const source = (onset: number, end: number | undefined, services: number | undefined, warning = '') => {
    const incidents = [{ onset: at(onset), end: end && at(end), causes } as IncidentReport];
    return causeSource(range, { value: { incidents, warning }, loading: false }, services);
  };
  assert.deepEqual([source(90, 100, 1000), source(10, undefined, 1000)], [causes, causes]);
  assert.equal(source(90, 100, 20), 'diagnosis');
  assert.equal(source(90, 100, undefined), 'pending');
  assert.equal(source(90, 100, 1000, 'the watcher is behind'), 'diagnosis');
  assert.deepEqual([source(10, 50, 1000), source(130, undefined, 1000)], [[], []]);
  assert.equal(causeSource(range, { error: new Error(), loading: false }, undefined), 'diagnosis');
});

test('Home does not lead with a cause that is muted or routine', () => {
  const [backup, cart] = [{ expected: true }, { headline: 'cart fails', summary: 'cart fails with X' }];
  const diagnosis = { headline: 'db is slow', verdict: 'db is slow; cart fails', causes: [backup, cart] };
  assert.deepEqual(withoutExpected(diagnosis as DiagnoseResponse), {
    headline: cart.headline,
    verdict: cart.summary,
    causes: [cart],
  });
});

test('an incident without a cause does not repeat its headline', () => {
  const headline = 'all traffic stopped';
  assert.equal(verdictDetails({ causes: [], headline, verdict: headline }), '');
  const details = verdictDetails({ causes: [], headline, verdict: `${headline}; check the collectors` });
  assert.ok(details.startsWith('Check the collectors'), details);
});
