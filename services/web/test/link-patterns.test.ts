import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LinkPattern } from '../src/generated/api.ts';
import { attributeLinks, frameLinks } from '../src/trace/span/link-patterns.ts';

const pairs = (values: Record<string, string>) =>
  Object.entries(values).map(([key, stringValue]) => ({ key, value: { stringValue } }));
const subject = (...lists: Record<string, string>[]) => ({
  traceId: 'ab',
  spanId: 'cd',
  at: Date.parse('2030-01-01T12:00:00Z'),
  attributes: lists.map(pairs),
});
const pattern = (url: string, more: Partial<LinkPattern> = {}): LinkPattern[] => [
  { type: 'attribute', key: 'pod', prefix: '', text: '', url, ...more },
];
const urlOf = (url: string, pod: string) => attributeLinks(pattern(url), 'pod', subject({ pod }))[0]?.url;

test('placeholders take the nearest attribute, IDs and times', () => {
  const patterns = pattern('https://g.example/#{ns}?p=#{pod}&t=#{trace.traceID}.#{spanId}&from=#{from}', {
    text: 'Pod #{pod}',
  });
  assert.deepEqual(attributeLinks(patterns, 'pod', subject({ pod: 'a b' }, { pod: 'other', ns: 'shop' })), [
    { url: 'https://g.example/shop?p=a%20b&t=ab.cd&from=2030-01-01T11%3A45%3A00.000Z', text: 'Pod a b' },
  ]);
  assert.deepEqual(attributeLinks(patterns, 'ns', subject({ pod: 'a', ns: 'shop' })), []);
  assert.deepEqual(attributeLinks(patterns, 'pod', subject({ pod: 'a' })), []);
  assert.equal(attributeLinks(pattern('https://g.example/'), 'pod', subject())[0]?.text, 'g.example');
});

test('a value stays a value', () => {
  assert.equal(
    urlOf('https://g.example/#{pod}', "../a?b=1&c#'(#{spanId})$&"),
    'https://g.example/..%2Fa%3Fb%3D1%26c%23%27%28%23%7BspanId%7D%29%24%26',
  );
  for (const pod of ['..', '.', '', '\ud800', 'x'.repeat(9_000)]) {
    assert.equal(urlOf('https://g.example/pods/#{pod}/delete', pod), undefined);
  }
  assert.equal(urlOf('#{pod}', 'https://other.example/'), undefined);
  assert.equal(urlOf('javascript:#{pod}', 'x'), undefined);
  assert.equal(urlOf('https://g.example/#{constructor}', 'x'), undefined);
});

test('the frames of each language lead to their file and line', () => {
  const sourceOf = (frame: string, prefix = '') => {
    const patterns = pattern('https://git/#{frame.path}#L#{frame.line}', { type: 'frame', key: '', prefix });
    return frameLinks(patterns, frame, subject())[0]?.url.replace('https://git/', '');
  };
  for (const [frame, prefix, source] of [
    ['\tat com.shop.Cart$Item.lambda$add$0(Cart.java:12)', '', 'com/shop/Cart.java#L12'],
    ['\tat app//com.shop.CartKt.add(Cart.kt:3) ~[app.jar:1.0]', 'com/', 'shop/Cart.kt#L3'],
    ['  File "/app/shop/my cart.py", line 7, in add\n    f(a.py:1)', '/app/', 'shop/my%20cart.py#L7'],
    ['    at Cart.add (/srv/cart.js:5:17)', '/srv', 'cart.js#L5'],
    ['    at async file:///srv/lib/cart.mjs:5:17', '/srv/', 'lib/cart.mjs#L5'],
    ['main.(*Cart).Add(0x1)\n\t/src/cart/add.go:41 +0x1d', '/src/', 'cart/add.go#L41'],
    ['   at Shop.Cart.Add(Int32 id) in C:\\src\\Shop\\Cart.cs:line 9', 'C:/src/', 'Shop/Cart.cs#L9'],
    ['\tat java.base/java.lang.Thread.run(Thread.java:1583)', '', undefined],
    ['\tat com.shop.Cart.add(Native Method)', '', undefined],
    ['    at add (/srv/cart.js:5:17)', '/app/', undefined],
    ['    at add (/srv/../../other/cart.js:5:17)', '/srv/', undefined],
  ] as const) {
    assert.equal(sourceOf(frame, prefix), source, frame);
  }
});
