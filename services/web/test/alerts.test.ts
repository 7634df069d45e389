import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withThreshold } from '../src/alerts/rules.ts';

test('the draft of an alert rule is a metrics query with one threshold', () => {
  for (const [query, draft] of [
    ['', ''],
    ['{ status = error }', '{ status = error } | count_over_time() > 0'],
    ['{ } | rate() by (name)', '{ } | rate() by (name) > 0'],
    ['{ } | rate() > 5', '{ } | rate() > 5'],
    ['{ } | rate() with (sample=false)', '{ } | rate() > 0 with (sample=false)'],
  ] as const) {
    assert.equal(withThreshold(query), draft);
  }
});
