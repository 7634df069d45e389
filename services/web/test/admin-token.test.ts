import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adminToken, tokenPrompt } from '../src/admin-token.ts';
import { type Refusal, request } from '../src/api.ts';

const REFUSAL = 'this needs the admin token';

/** Runs `act` against a server whose changes need the token `right`, for a viewer who gives these answers. */
async function exchange<T>(answers: string[], act: () => Promise<T>, challenge = 'Bearer') {
  const sent: (string | undefined)[] = [];
  const prompts: [string, boolean][] = [];
  globalThis.fetch = async (_, init) => {
    const authorization = new Headers(init?.headers).get('authorization') ?? undefined;
    sent.push(authorization);
    if (authorization ? authorization === 'Bearer right' : init?.method === 'GET')
      return new Response(init?.body);
    return new Response(`${REFUSAL}\n`, { status: 401, headers: { 'www-authenticate': challenge } });
  };
  const stop = tokenPrompt.subscribe(prompt => {
    if (!prompt) return;
    prompts.push([prompt.message, prompt.wasWrong]);
    // After all requests that are on their way.
    setTimeout(() => prompt.answer(answers.shift() ?? ''));
  });
  const result = await act().catch((error: Refusal) => `${error.status} ${error.message}`);
  stop();
  return { result, sent, prompts };
}

const change = async () => (await request('api/mutes', {}, { method: 'POST', body: 'rule' })).text();

test('a refused change is repeated with the token that the viewer enters, which the tab keeps', async () => {
  adminToken.value = '';
  assert.deepEqual(await exchange(['wrong', 'right'], change), {
    result: 'rule',
    sent: [undefined, 'Bearer wrong', 'Bearer right'],
    prompts: [
      [REFUSAL, false],
      [REFUSAL, true],
    ],
  });
  assert.equal(sessionStorage.getItem('clew.admin-token'), 'right');
  assert.equal(localStorage.getItem('clew.admin-token'), null);
  assert.deepEqual(await exchange([], change), { result: 'rule', sent: ['Bearer right'], prompts: [] });
});

test('without a token the change stays refused', async () => {
  adminToken.value = '';
  const { result, sent } = await exchange([''], change);
  assert.deepEqual([result, sent], [`401 ${REFUSAL}`, [undefined]]);
});

test('changes at the same time share a prompt', async () => {
  adminToken.value = '';
  const { result, prompts } = await exchange(['right'], () => Promise.all([change(), change()]));
  assert.deepEqual([result, prompts.length], [['rule', 'rule'], 1]);
});

test('a token that is no longer valid is forgotten, and does not stop reading', async () => {
  adminToken.value = 'old';
  const found = await exchange([], async () => (await request('api/search', {})).status);
  assert.deepEqual(found, { result: 200, sent: ['Bearer old', undefined], prompts: [] });
  assert.equal(sessionStorage.getItem('clew.admin-token'), null);
});

test('access control and missing tenants ask for no admin token', async () => {
  adminToken.value = '';
  for (const challenge of ['Basic realm="Clew", Bearer realm="Clew"', 'Bearer resource_metadata="x"', '']) {
    const { result, prompts } = await exchange(['right'], change, challenge);
    assert.deepEqual([result, prompts], [`401 ${REFUSAL}`, []]);
  }
});
