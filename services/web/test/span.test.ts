import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AnyValue } from '../src/api.ts';
import { logMessage } from '../src/trace/span/events.ts';
import { hasConversation } from '../src/trace/span/genai.ts';
import { formatJson } from '../src/trace/span/json.ts';
import { readMessages, readUsage } from '../src/trace/span/messages.ts';
import { formatSql } from '../src/trace/span/sql.ts';
import { foldStack } from '../src/trace/span/stack.ts';
import { filterFor, rawText } from '../src/trace/span/values.ts';

test('a filter has the scope, type and quoting of its attribute', () => {
  const filter = (value: AnyValue) => filterFor('span', { key: 'a', value });
  assert.equal(filter({ stringValue: '42' }), '{ span.a = "42" }');
  assert.equal(filter({ intValue: '9007199254740993' }), '{ span.a = 9007199254740993 }');
  assert.equal(filter({ doubleValue: 2 }), '{ span.a = 2.0 }');
  assert.equal(
    filter({ arrayValue: { values: [{ boolValue: false }, { intValue: 0 }] } }),
    '{ span.a = false && span.a = 0 }',
  );
  assert.equal(filter({ stringValue: `(${'x'.repeat(5000)}` }), `{ span.a =~ "\\\\(${'x'.repeat(399)}.*" }`);
  assert.equal(
    filterFor('event', { key: 'a b', value: { stringValue: '"\n' } }),
    '{ event."a b" = "\\"\\n" }',
  );
  for (const value of [{ doubleValue: 'NaN' }, { bytesValue: 'AA==' }, { arrayValue: {} }, {}])
    assert.equal(filter(value), undefined);
});

test('formatting JSON changes only white space', () => {
  assert.equal(
    formatJson('{"2":12345678901234567890,"1":[1.0],"1":"a  b"}'),
    '{\n  "2": 12345678901234567890,\n  "1": [\n    1.0\n  ],\n  "1": "a  b"\n}',
  );
  assert.equal(formatJson('{"cut": "of'), undefined);
  assert.equal(formatJson('['.repeat(50_000) + ']'.repeat(50_000)), undefined);
  assert.equal(
    rawText({ arrayValue: { values: [{ intValue: '9007199254740993' }, { stringValue: 'a, b' }] } }),
    '[9007199254740993, "a, b"]',
  );
});

test('SQL is formatted with any placeholder and quoting', () => {
  for (const value of ['?', '$1', ':id', '%s', '%(id)s', '@p1', '`b`', '[b c]', "'a  b'"])
    assert.equal(
      formatSql(`SELECT a FROM t WHERE a = ${value}`, '')?.split('WHERE')[0],
      'SELECT\n  a\nFROM\n  t\n',
      value,
    );
  assert.equal(formatSql("SELECT 'cut of", 'postgresql'), undefined);
});

const frames = (count: number, frame: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => frame(at)).join('\n');
const shape = (text: string) =>
  foldStack(text)?.map(({ kind, entries }) =>
    kind === 'message' ? entries[0] : `${entries.length} ${kind}`,
  );

test('stack traces keep their causes, innermost frames and first own frame', () => {
  const spring = frames(10, at => `\tat org.springframework.A.f${at}(A.java:1)`);
  assert.deepEqual(
    shape(
      `E: a\r\n${spring}\n\tat shop.Cart.add(Cart.java:7)\n${spring}\nCaused by: F\n${spring}\n\t... 9 more\n`,
    ),
    ['E: a', '3 frames', '7 folded', '1 frames', '10 folded', 'Caused by: F', '3 frames', '8 folded'],
  );
  const python = frames(8, at => `  File "app.py", line ${at}, in f\n    f()\n    ^^^`);
  assert.deepEqual(shape(`Traceback (most recent call last):\n${python}\nKeyError: 'a'`), [
    'Traceback (most recent call last):',
    '5 folded',
    '3 frames',
    "KeyError: 'a'",
  ]);
  const go = frames(8, at => `main.f${at}(0x1)\n\t/app/main.go:${at} +0x1d`);
  assert.deepEqual(shape(`goroutine 1 [running]:\n${go}`), [
    'goroutine 1 [running]:',
    '3 frames',
    '5 folded',
  ]);
  assert.deepEqual(shape(`TypeError: a\n${frames(8, at => `    at f (/app/a.js:${at}:1)`)}`), [
    'TypeError: a',
    '3 frames',
    '5 folded',
  ]);
  const dotnet = frames(6, at => `   at Shop.F() in /a.cs:line ${at}`);
  assert.deepEqual(
    shape(`A: a\n ---> B: b\n${dotnet}\n   --- End of inner exception stack trace ---\n${dotnet}`),
    ['A: a\n ---> B: b', '3 frames', '10 folded'],
  );
  assert.equal(shape('meet me\n at noon'), undefined);
});

const pairs = (values: Record<string, string>) =>
  Object.entries(values).map(([key, stringValue]) => ({ key, value: { stringValue } }));

function conversation(attributes: Record<string, string>, ...events: [string, Record<string, string>][]) {
  const span = {
    spanId: '',
    attributes: pairs(attributes),
    events: events.map(([name, values]) => ({ name, attributes: pairs(values) })),
  };
  assert.ok(hasConversation(span));
  return readMessages(span).map(({ role, parts, isOutput, isTruncated }) =>
    [
      isOutput && 'out',
      role,
      ...parts.flatMap(({ kind, name, text }) => [kind, name, text]),
      isTruncated && 'cut',
    ]
      .filter(Boolean)
      .join('|'),
  );
}

test('every form of gen_ai messages gives the same conversation', () => {
  const args = '{"id":12345678901234567890}';
  const expected = ['system|text|Be kind', 'user|text|Hi', `out|assistant|tool call|find|${args}`];
  const calls = JSON.stringify([{ id: 'c', function: { name: 'find', arguments: args } }]);
  const current = {
    'gen_ai.system_instructions': '[{"type":"text","content":"Be kind"}]',
    'gen_ai.input.messages': '[{"role":"user","parts":[{"type":"text","content":"Hi"}]}]',
    'gen_ai.output.messages': `[{"role":"assistant","parts":[{"type":"tool_call","name":"find","arguments":${args}}]}]`,
  };
  assert.deepEqual(conversation(current), expected);
  assert.deepEqual(conversation({}, ['gen_ai.client.inference.operation.details', current]), expected);
  assert.deepEqual(
    conversation({
      'gen_ai.prompt.10.role': 'user',
      'gen_ai.prompt.10.content': '[{"type":"text","text":"Hi"}]',
      'gen_ai.prompt.2.role': 'system',
      'gen_ai.prompt.2.content': 'Be kind',
      'gen_ai.completion.0.tool_calls.0.name': 'find',
      'gen_ai.completion.0.tool_calls.0.arguments': args,
    }),
    expected,
  );
  assert.deepEqual(
    conversation(
      {},
      ['gen_ai.system.message', { 'gen_ai.event.content': '{"content":"Be kind"}' }],
      ['gen_ai.user.message', { content: 'Hi', 'gen_ai.system': 'x' }],
      ['gen_ai.choice', { message: `{"tool_calls":${calls}}` }],
    ),
    expected,
  );
  assert.deepEqual(
    conversation({ 'gen_ai.completion': `[{"role":"assistant","content":null,"tool_calls":${calls}}]` }, [
      'gen_ai.content.prompt',
      { 'gen_ai.prompt': '[{"role":"system","content":"Be kind"},{"role":"user","content":"Hi"}]' },
    ]),
    expected,
  );
});

test('a prompt that is plain, cut off or odd is still shown', () => {
  const read = (text: string) => conversation({ 'gen_ai.input.messages': text });
  assert.deepEqual(read('[urgent] Hi'), ['user|text|[urgent] Hi']);
  assert.deepEqual(read('[{"role":"user","parts":[{"type":"text","content":"Hel'), ['user|text|Hel|cut']);
  assert.deepEqual(read('{"question": 1}'), ['user|text|{"question": 1}']);
  assert.equal(read('[{"a":'.repeat(50_000)).length, 1);
});

test('token counts have current and older names', () => {
  const attributes = pairs({ 'gen_ai.usage.prompt_tokens': '12', 'gen_ai.usage.output_tokens': '0' });
  assert.deepEqual(readUsage({ spanId: '', attributes }), [
    ['Input tokens', 12],
    ['Output tokens', 0],
  ]);
});

const logRecord = (fields: Record<string, AnyValue>) => ({
  name: 'log',
  attributes: Object.entries({ 'log.severity_number': { intValue: 9 }, ...fields }).map(([key, value]) => ({
    key,
    value,
  })),
});
const mapOf = (fields: Record<string, AnyValue>): AnyValue => ({
  kvlistValue: { values: Object.entries(fields).map(([key, value]) => ({ key, value })) },
});

test('a log record shows its message with its values', () => {
  const shown = (message?: string) =>
    logMessage(logRecord({ Id: { intValue: 8123 }, ...(message && { message: { stringValue: message } }) }));
  assert.equal(shown('Order {Id:D4} of {Who} {{x}}'), 'Order 8123 of {Who} {x}');
  assert.equal(shown('{"a": {"b": 1}}'), '{"a": {"b": 1}}');
  assert.equal(shown(), '{"Id": 8123}');
});

test('events of a model may be log records that an attribute names', () => {
  const answer = mapOf({
    finish_reason: { stringValue: 'stop' },
    message: mapOf({ content: { stringValue: 'Yes' } }),
  });
  const events = [
    logRecord({
      'event.name': { stringValue: 'gen_ai.user.message' },
      message: mapOf({ content: { stringValue: 'Is it?' } }),
    }),
    logRecord({ 'otel.event.name': { stringValue: 'gen_ai.choice' }, message: answer }),
  ];
  assert.ok(hasConversation({ spanId: '', events }));
  assert.deepEqual(
    readMessages({ spanId: '', events }).map(({ role, parts, finishReason }) => [
      role,
      parts[0]?.text,
      finishReason,
    ]),
    [
      ['user', 'Is it?', undefined],
      ['assistant', 'Yes', 'stop'],
    ],
  );
});

test('an answer without a finish reason of its own has that of the span', () => {
  const answers = [
    { role: 'assistant' },
    { role: 'assistant' },
    { role: 'assistant', finish_reason: 'error' },
  ];
  const reasons = (value: AnyValue) => {
    const attributes = [
      { key: 'gen_ai.input.messages', value: { stringValue: '[{"role": "user"}]' } },
      { key: 'gen_ai.output.messages', value: { stringValue: JSON.stringify(answers) } },
      { key: 'gen_ai.response.finish_reasons', value },
    ];
    return readMessages({ spanId: '', attributes }).map(({ finishReason }) => finishReason);
  };
  const values = ['stop', 'length', 'stop'].map(stringValue => ({ stringValue }));
  assert.deepEqual(reasons({ arrayValue: { values } }), [undefined, 'stop', 'length', 'error']);
  assert.deepEqual(reasons({ stringValue: '["stop","length"]' }), [undefined, 'stop', 'length', 'error']);
  assert.deepEqual(reasons({ stringValue: 'length' }), [undefined, 'length', undefined, 'error']);
});
