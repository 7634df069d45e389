import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { identityFields } from '../src/errors/identities.ts';
import {
  acrossSpans,
  addConditions,
  conditionsIn,
  removeCondition,
  selectionText,
} from '../src/search/input.ts';
import { rankSpans } from '../src/search/spans.ts';

const TIMEOUT = [{ text: 'timeout', expression: '"timeout"' }];

test('a click keeps the syntax, and the next one restores the text', () => {
  const cases: [string, string, string][] = [
    ['resource.service.name', '"cart"', 'timeout service=cart'],
    ['name', '"GET /a \\"b\\""', 'timeout operation="GET /a \\"b\\""'],
    ['status', 'error', 'timeout status=error'],
    ['span.code', '500', 'timeout span.code=500'],
    ['span.code', '"500"', 'timeout span.code="500"'],
    ['span."a b"', '"true"', 'timeout span."a b"="true"'],
  ];
  for (const [field, value, text] of cases) {
    const condition = { field, operator: '=', value };
    const added = addConditions(TIMEOUT, condition);
    assert.equal(selectionText(added), text);
    assert.deepEqual(conditionsIn(added), [condition]);
    assert.deepEqual(removeCondition(added, condition), TIMEOUT);
  }
  const cart = { field: 'resource.service.name', operator: '=', value: '"cart"' };
  assert.equal(
    selectionText(addConditions(TIMEOUT, { ...cart, value: '"shop"' }, cart)),
    'timeout service=cart',
  );
  assert.equal(
    addConditions('{ resource.service.name = "shop" }', cart),
    '{ resource.service.name = "cart" }',
  );
});

test('an empty search can be widened to the other spans', () => {
  const route = { field: 'span.http.route', operator: '=', value: '"a"' };
  assert.equal(acrossSpans(addConditions(TIMEOUT, route)), 'timeout any.http.route=a');
  assert.equal(acrossSpans(addConditions(TIMEOUT, { ...route, field: 'name' })), undefined);
});

test('the table ends where a span may be missing', () => {
  const trace = (matched: number, ...durations: number[]) => {
    const spans = durations.map(nanos => ({
      spanID: '1',
      startTimeUnixNano: '1',
      durationNanos: `${nanos}`,
    }));
    return { traceID: '1', startTimeUnixNano: '1', spanSets: [{ matched, spans }] };
  };
  const ranked = (matched: number) => {
    const { rows, hasMore } = rankSpans(
      { traces: [trace(matched, 9, 5), trace(2, 7, 1)], metrics: {} },
      'desc',
      4,
    );
    return [rows.map(({ nanos }) => nanos), hasMore];
  };
  assert.deepEqual(ranked(2), [[9, 7, 5, 1], false]);
  assert.deepEqual(ranked(3), [[9, 7, 5], true]);
});

test('customers come before users, and the user of a database is neither', () => {
  const names = [
    'db.user',
    'user_agent.original',
    'tenant',
    'enduser.id',
    'cloud.account.id',
    'app.customerId',
  ];
  assert.deepEqual(identityFields(names), ['any.app.customerId', 'any.enduser.id', 'any.tenant']);
});
