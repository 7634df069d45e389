import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countComplete } from '../src/time.ts';

test('a step is complete once its last spans have had time to arrive', () => {
  assert.deepEqual(
    [119, 125, 130].map(now => countComplete([0, 60], 60, now * 1e3)),
    [1, 1, 2],
  );
});
