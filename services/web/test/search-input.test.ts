import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { addConditions, conditionsIn, parseInput, removeCondition } from '../src/search/input.ts';

function assertTranslations(cases: [string, string][]) {
  for (const [text, query] of cases) assert.equal(parseInput(text).query, query, text);
}

test('words and phrases are searched as text', () => {
  assertTranslations([
    ['', ''],
    ['connection refused', '{ "connection" && "refused" }'],
    ['"connection refused" -retry', '{ "connection refused" && !"retry" }'],
    ['“read timeout” OR deadlock', '{ "read timeout" || "deadlock" }'],
    ["can't open C:\\temp", '{ "can\'t" && "open" && "C:\\\\temp" }'],
    ['unclosed "quote', '{ "unclosed" && "quote" }'],
    ['???', '{ "???" }'],
  ]);
});

test('a bare value is also a number or an ID', () => {
  assertTranslations([
    ['42', '{ .* = 42 || .* = "42" }'],
    ['90210', '{ .* = 90210 || "90210" }'],
    ['007', '{ "007" }'],
    ['jo@example.org', '{ "jo@example.org" }'],
    [
      '807e096af2b66744',
      '{ span:id = "807e096af2b66744" || trace:id = "807e096af2b66744" || "807e096af2b66744" }',
    ],
  ]);
});

test('comparisons get their scope and type', () => {
  assertTranslations([
    ['customer.id=42 error=true', '{ (.customer.id = 42 || .customer.id = "42") && status = error }'],
    ['service=cart duration>1s', '{ resource.service.name = "cart" && duration > 1s }'],
    ['service:cart AND Duration >= 1.5 sec', '{ resource.service.name = "cart" && duration >= 1.5s }'],
    ['duration>500 error=false', '{ duration > 500ms && status != error }'],
    ['status=ERROR kind!=client', '{ status = error && kind != client }'],
    ['span.code="42"', '{ span.code = "42" }'],
    ['name="GET /a \\"b\\""', '{ name = "GET /a \\"b\\"" }'],
    ["user.name!='Jo Doe'", '{ .user.name != "Jo Doe" }'],
    ['url.full=http://a/b?c=d', '{ .url.full = "http://a/b?c=d" }'],
    ['http.route=/v1.0/* db.system=*', '{ .http.route =~ "/v1\\\\.0/.*" && .db.system != nil }'],
    ['http.status_code>=500', '{ .http.status_code >= 500 }'],
    ['exception.type=Oops', '{ event.exception.type = "Oops" || .exception.type = "Oops" }'],
    [
      'service=a OR service=b slow',
      '{ (resource.service.name = "a" || resource.service.name = "b") && "slow" }',
    ],
    ['a.b=x"}||{true', '{ .a.b = "x\\"}||{true" }'],
  ]);
});

test('a pasted message finds itself', () => {
  assertTranslations([
    [
      'rpc error: code = Unavailable',
      '{ "rpc" && "error" && (.code = "Unavailable" || "code = Unavailable") }',
    ],
    [
      'java.io.IOException: Broken pipe (exit -1)',
      '{ "java.io.IOException" && "Broken" && "pipe" && "exit" && (.* = -1 || "-1") }',
    ],
    ['{"error": "denied"}', '{ "error" && "denied" }'],
  ]);
  const long = parseInput(Array.from({ length: 200 }, (_, at) => `word${at}`).join('\n'));
  assert.equal(long.query.split('&&').length, 32);
  assert.equal(long.note, 'Searched for the 32 longest of 200 words.');
});

test('TraceQL is sent as it is, and terms can have a metrics function', () => {
  for (const query of ['{ "a" }', '{ nme', '({} | rate()) * 2', '100 * ({} | rate())', '{} | rate()']) {
    assert.equal(parseInput(query).query, query);
  }
  assertTranslations([
    ['service=a | rate() by (name)', '{ resource.service.name = "a" } | rate() by (name)'],
  ]);
});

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
    assert.equal(addConditions('timeout', condition), text);
    assert.deepEqual(conditionsIn(text), [condition]);
    assert.equal(removeCondition(text, condition), 'timeout');
  }
  const cart = { field: 'resource.service.name', operator: '=', value: '"cart"' };
  assert.equal(addConditions('service=shop slow', cart), 'slow service=cart');
  assert.equal(
    addConditions('{ resource.service.name = "shop" }', cart),
    '{ resource.service.name = "cart" }',
  );
});
