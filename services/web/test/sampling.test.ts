import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { splitRules } from '../src/sampling/forecast.ts';

test('rules are lines, without comments', () => {
  const text = '# errors\n keep all when { name = "#1" }\r\n\nkeep 10% after 6h';
  assert.deepEqual(splitRules(text), ['keep all when { name = "#1" }', 'keep 10% after 6h']);
});
