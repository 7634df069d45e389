import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countInUnit } from '../src/service/subject.ts';

test('a count of one has its unit in the singular', () => {
  assert.equal(countInUnit(1, 'requests'), '1 request');
  assert.equal(countInUnit(1, 'messages_consumed'), '1 message consumed');
  assert.equal(countInUnit(1200, 'messages_sent'), '1,200 messages sent');
});
