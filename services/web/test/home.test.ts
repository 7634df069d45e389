import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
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
