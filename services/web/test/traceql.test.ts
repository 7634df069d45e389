import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ranked } from '../src/traceql/complete.ts';
import { conditionsOf, labelCondition, narrow, withoutCondition } from '../src/traceql/conditions.ts';
import { contextAt } from '../src/traceql/context.ts';
import { fieldName } from '../src/traceql/keys.ts';
import { metricsCalls, unitOf, withGrouping } from '../src/traceql/metrics.ts';
import { offsetOf, tokens } from '../src/traceql/tokens.ts';

test('no character gets lost when a query is cut into pieces', () => {
  const queries = [
    '{ .a = "x\\"y" && span."b c" >= 1.5ms } | by(name) | count() > 2',
    '{ "',
    '"unfinished',
    '§{€~',
  ];
  for (const query of queries) {
    assert.equal(
      tokens(query)
        .map(({ text }) => text)
        .join(''),
      query,
    );
  }
});

test('what can follow is known at every place', () => {
  const cases: [string, string, string, string?][] = [
    ['', 'start', ''],
    ['{ ', 'field', ''],
    ['{ res', 'field', 'res'],
    ['{ resource.service.name ', 'operator', ''],
    ['{ resource.service.name = ', 'value', '', 'resource.service.name'],
    ['{ span."a b" =~ "ch', 'value', '"ch', 'span."a b"'],
    ['{ status = err', 'value', 'err', 'status'],
    ['{ status = error ', 'joint', ''],
    ['{ status = error && ', 'field', ''],
    ['{ (', 'field', ''],
    ['{ } ', 'joint', ''],
    ['{ } | ', 'stage', ''],
    ['{ } | by(', 'field', ''],
  ];
  for (const [query, wants, partial, field] of cases) {
    const context = contextAt(query, query.length);
    assert.deepEqual([context.wants, context.partial, context.field], [wants, partial, field], query);
  }
});

test('completions begin with what is typed, then contain it', () => {
  const options = ['span.http.name', 'name', 'rename', 'status'].map(text => ({ text, note: '' }));
  assert.deepEqual(
    ranked(options, 'na').map(({ text }) => text),
    ['name', 'span.http.name', 'rename'],
  );
});

test('names are quoted where TraceQL needs it', () => {
  assert.equal(fieldName('span', 'http.route'), 'span.http.route');
  assert.equal(fieldName('span', 'a "b"'), 'span."a \\"b\\""');
  assert.equal(fieldName('intrinsic', 'duration'), 'duration');
});

test('a condition narrows the spans that a query returns, and can be taken away', () => {
  const condition = { field: 'status', operator: '=', value: 'error' };
  const cases: [string, string, string?][] = [
    ['', '{ status = error }'],
    ['{ name = "a && b" }', '{ name = "a && b" && status = error }'],
    ['{ "timeout" && (.a || .b) }', '{ "timeout" && (.a || .b) && status = error }'],
    ['{ .a || .b }', '{ (.a || .b) && status = error }', '{ (.a || .b) }'],
    ['{ .a } >> { .b }', '{ .a } >> { .b } | { status = error }'],
    ['{} | count() > 2', '{} | count() > 2 | { status = error }'],
    ['{ .a } with(most_recent=true)', '{ .a && status = error } with(most_recent=true)'],
  ];
  for (const [query, narrowed, restored = query] of cases) {
    assert.equal(narrow(query, 'status = error'), narrowed);
    assert.deepEqual(conditionsOf(narrowed).at(-1), condition);
    assert.equal(withoutCondition(narrowed, condition), restored);
  }
  for (const query of ['{ .a = 1 || .b = 2 }', '{ .a = 1 &&', '{ .a = .b }', '{ .a = 1 } >> {}']) {
    assert.deepEqual(conditionsOf(query), [], query);
  }
});

test('the label of a group becomes a literal of its type', () => {
  assert.equal(labelCondition('status', { stringValue: 'error' }).value, 'error');
  assert.equal(labelCondition('name', { stringValue: 'error' }).value, '"error"');
  assert.equal(labelCondition('span.code', { intValue: '500' }).value, '500');
  assert.equal(labelCondition('span.code', { stringValue: '500' }).value, '"500"');
  assert.equal(labelCondition('span.code', undefined).value, 'nil');
});

test('every function of a metrics query gets the grouping', () => {
  const ratio = '({ .a = "| rate()" } | rate() by (.x)) / ({} | rate()) > 0.1';
  assert.equal(
    withGrouping(ratio, ['name']),
    '({ .a = "| rate()" } | rate() by (name)) / ({} | rate() by (name)) > 0.1',
  );
  assert.equal(withGrouping('{} | rate() by(.a, .b) | topk(3)', []), '{} | rate() | topk(3)');
  assert.deepEqual(metricsCalls('{} | quantile_over_time(duration, .5) by (span."a b", name)')[0]?.by, [
    'span."a b"',
    'name',
  ]);
  assert.deepEqual(metricsCalls('{ name = "rate()" } | count() > 2'), []);
});

test('the unit follows from functions and arithmetic', () => {
  const cases: [string, string][] = [
    ['{ span.url = "/a" && .n * 2 > 1 } | rate() by (span.a/b)', 'rate'],
    ['{} | quantile_over_time(duration, .99) | topk(3) > 200ms', 'seconds'],
    ['{} | avg_over_time(span.http.response.body.size)', 'bytes'],
    ['{} | sum_over_time(span.gen_ai.usage.input_tokens)', 'number'],
    ['{} | max_over_time(duration) by (name) | count()', 'count'],
    ['({ status = error } | rate()) / ({} | rate())', 'ratio'],
    ['({ status = error } | rate()) / ({} | rate()) * 100', 'percent'],
    ['100 * ({ status = error } | rate()) / ({} | rate())', 'percent'],
    ['({ status = error } | rate()) / ({} | rate()) * 1000', 'number'],
    ['({} | sum_over_time(duration)) / ({} | count_over_time())', 'seconds'],
    ['({} | max_over_time(duration)) - ({} | min_over_time(duration))', 'seconds'],
    ['({} | avg_over_time(duration)) * 1000', 'number'],
  ];
  for (const [query, unit] of cases) assert.equal(unitOf(query), unit, query);
});

test('the place of an error is counted in characters', () => {
  assert.equal(offsetOf('{ .a = 1 }', 1, 3), 2);
  assert.equal(offsetOf('{\n"🚀" = 1 }', 2, 5), 7);
  assert.equal(offsetOf('{', 1, 99), 1);
});

test('a function of a field is one field', () => {
  const [plan, url] = ['json(span.app.order, "a)b")', 'pattern(json(."x y", `url`))'];
  const [call] = metricsCalls(`{} | sum_over_time(${plan}) by (${url}, name)`);
  assert.deepEqual([call?.field, call?.by], [plan, [url, 'name']]);
  assert.deepEqual(conditionsOf(`{ ${plan} = "pro" }`), [{ field: plan, operator: '=', value: '"pro"' }]);
  assert.equal(contextAt(`{ ${plan} = `, 99).field, plan);
});
