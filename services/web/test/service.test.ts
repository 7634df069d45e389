import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countInUnit, figureOf, type Subject } from '../src/service/subject.ts';

test('a count of one has its unit in the singular', () => {
  assert.equal(countInUnit(1, 'requests'), '1 request');
  assert.equal(countInUnit(1, 'messages_consumed'), '1 message consumed');
  assert.equal(countInUnit(1200, 'messages_sent'), '1,200 messages sent');
});

test('the link of a database finds only the inner of two layers of spans', () => {
  const queryOf = (kind: Subject['kind']) =>
    figureOf({ kind, range: { from: 0, to: 60_000 } } as Subject, 'span.a = 1', 'status = error').q;
  assert.equal(queryOf('database'), '{ span.a = 1 } | { true } !< { status = error }');
  assert.equal(queryOf('host'), '{ status = error && span.a = 1 }');
});
