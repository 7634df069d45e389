import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withThreshold } from '../src/alerts/rules.ts';

test('the draft of an alert rule is a metrics query with one threshold', () => {
  for (const [query, draft] of [
    ['', ''],
    ['{ status = error }', '{ status = error } | count_over_time() > 0'],
    ['{ } | rate() by (name)', '{ } | rate() by (name) > 0'],
    ['({ .a } | rate()) / ({ } | rate()) * 100', '({ .a } | rate()) / ({ } | rate()) * 100 > 0'],
    ['{ .a } > { .b } | rate()', '{ .a } > { .b } | rate() > 0'],
    ['{ } | rate() by (name) > 5 | topk(3)', '{ } | rate() by (name) > 5 | topk(3)'],
    [
      '{ } | histogram_over_time(duration) by (name)',
      '{ } | quantile_over_time(duration, .99) by (name) > 0',
    ],
    ['{ } | rate() > 5', '{ } | rate() > 5'],
    ['{ } | rate() with (sample=false)', '{ } | rate() > 0 with (sample=false)'],
  ] as const) {
    assert.equal(withThreshold(query), draft);
  }
});
