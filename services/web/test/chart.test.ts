import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countComplete } from '../src/chart/steps.ts';
import { distinctColours, serviceColour } from '../src/colours.ts';

test('a step is complete once its last spans have had time to arrive', () => {
  assert.deepEqual(
    [119, 125, 130].map(now => countComplete([0, 60], 60, now * 1e3)),
    [1, 1, 2],
  );
});

test('the lines of a chart differ in hue, even if their services have one colour', () => {
  const names = Array.from({ length: 1_000 }, (_, at) => `s${at}`);
  const alike = names.filter(name => serviceColour(name, false) === serviceColour('s0', false)).slice(0, 10);
  const colours = distinctColours(alike, false);
  assert.equal(colours[0], serviceColour('s0', false));
  assert.equal(new Set(colours.map(colour => colour.split(' ')[2])).size, 10);
});
