// Scenarios of test_ui_forms.py.
import assert from 'node:assert/strict';
import { address, assertNoOverflow, data, here, PHONE, run, settle } from './browser.mjs';

const open = (page, path, query = {}) => here(page, `#/${path}?${new URLSearchParams({ tenant: 'shop', ...query })}`);
const button = (within, name) => within.getByRole('button', { name, exact: true });
const card = (page, name) => page.getByRole('region', { name, exact: true });
const alert = (page, text) => page.getByRole('alert').getByText(text).waitFor();

/** What a colleague does or sees meanwhile. */
async function api(method, path, body) {
  const options = { method, headers: { 'x-scope-orgid': 'shop' }, body: JSON.stringify(body) };
  const response = await fetch(`${address}/api/${path}`, options);
  return response.ok ? response.json() : response.status;
}

async function mutes(page) {
  await open(page, 'incidents');
  await button(page, 'Add a rule').click();
  const field = label => card(page, 'Mute what matches').getByLabel(label, { exact: true });
  await field('Service').press('Enter');
  await alert(page, 'choose to mute everything');
  await field('Service').fill('apple-db');
  await field('Only at certain times of the week').check();
  for (const [label, value] of Object.entries({ From: '22:00', To: '02:00', 'Time zone': 'Asia/Tokyo' }))
    await field(label).fill(value);
  await field('Sun').uncheck();
  await assertNoOverflow(page);
  await button(page, 'Mute what matches').dblclick();
  await card(page, 'Mute rules').getByText(/22:00–02:00 Asia\/Tokyo on monday.*saturday, .*(next from|applies now)/).waitFor();
  await settle(page);
  assert.equal((await api('GET', 'mutes')).mutes.length, 1);
}

async function sampling(page) {
  await open(page, 'sampling');
  await card(page, 'Current rules').getByText(data.configured).waitFor();
  await page.getByRole('textbox', { name: 'Rules' }).fill('keep 10% after 6h');
  await button(page, 'Try').click();
  await button(page, 'Apply rules').waitFor();
  const rules = ['keep 20% after 7h'];
  await api('PUT', 'sampling', { rules });
  await button(page, 'Apply rules').click();
  await alert(page, 'Someone else has changed the rules');
  assert.deepEqual((await api('GET', 'sampling')).rules, rules);
  await button(page, 'Show the current rules').click();
  await card(page, 'Apply').getByText('since you began').waitFor();
  await card(page, 'Rules in the settings').getByText(data.configured).waitFor();
  await button(page, 'Use the settings again').click();
  await card(page, 'Current rules').getByText(data.configured).waitFor();
}

async function slos(page) {
  const fill = (label, value) => page.getByLabel(label, { exact: true }).fill(value);
  await open(page, 'slos', { environment: 'production' });
  await button(page, 'New SLO').click();
  await page.getByText('More: window').click();
  await fill('Name', 'refunds');
  await fill('Service', 'till');
  await page.locator('#slo-environment').fill('staging');
  await button(page, 'Save').dblclick();
  // The window of 30 days is longer than a search may be.
  await page.getByRole('link', { name: 'Bad requests' }).click();
  await card(page, 'Traces').getByText('POST /refund').waitFor();
  await page.getByRole('tab', { name: 'Spans' }).click();
  await card(page, 'Spans').getByText('POST /refund').waitFor();

  await open(page, 'slos/refunds');
  await button(page, 'Edit').click();
  await fill('Target', '90');
  await api('DELETE', 'slos/refunds');
  await button(page, 'Save').click();
  await alert(page, 'changed or deleted this SLO');
  assert.equal(await api('GET', 'slos/refunds'), 404);
}

async function search(page) {
  await open(page, 'search', { q: 'order=order-48213', environment: 'production' });
  await page.getByText('Only spans of the environment “production”').waitFor();
  await button(page, 'Include them').click();
  await button(page, 'Search everything stored').click();
  await card(page, 'Service').getByRole('button', { name: /^till 1/ }).click();
  await page.waitForURL(/q=[^&]*till/);
  await page.getByRole('tab', { name: 'Spans' }).click();
  await card(page, 'Spans of any time').getByText('POST /refund').waitFor();
  await button(page, 'Export').click();
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'CSV').click()]);
  assert.match((await (await download.createReadStream()).toArray()).join(''), /order-48213/);

  await open(page, 'search', { q: 'service=till', from: 'now-200d', to: 'now' });
  await alert(page, 'This can cover at most 7d');
  await button(page, 'Show the last 7d').click();
  await card(page, 'Traces').getByText('GET /').first().waitFor();

  await open(page, 'search', { from: 'now-3d', to: 'now-2d' });
  await page.getByText('No traces in this time range').waitFor();
  await page.getByLabel('Trace ID or TraceQL query').waitFor();
}

async function services(page) {
  await open(page, 'service/api', { of: 'shop@staging', before: 'true' });
  const tree = card(page, 'Where the time goes');
  await tree.getByText('The previous period has no requests').waitFor();
  assert.doesNotMatch(await tree.locator('tbody tr').first().innerText(), /→/);
  await settle(page);
  for (const link of await page.locator('main a[href^="#/search"]').all())
    assert.match(await link.getAttribute('href'), /staging/);

  await card(page, 'Slow examples').locator('a.item').first().click();
  await page.locator('.trace-title a[href*="of=shop%40staging"]').waitFor();

  await open(page, 'usage');
  await page.getByRole('link', { name: 'shop/api in staging' }).first().click();
  await button(page, 'All services').click();
  await page.getByRole('link', { name: 'billing/api in production' }).first().waitFor();
  await page.getByRole('link', { name: 'unknown' }).first().click();
  await page.getByRole('heading', { name: 'Usage of spans without a service name' }).waitFor();
  await settle(page);
  assert.equal(await page.locator('.stat', { hasText: /^Spans/ }).textContent(), 'Spans1');

  await open(page, 'service/');
  await tree.getByText('GET /unnamed').waitFor();
  await settle(page);
  assert.deepEqual(await page.getByRole('alert').allInnerTexts(), []);
  assert.doesNotMatch(await page.locator('main').innerText(), /apple|undefined/);
  await page.getByRole('link', { name: 'Failed spans' }).click();
  await card(page, 'Traces').getByText('GET /unnamed').waitFor();
}

/** Nothing in the header is cut off, even with all its choices. */
async function header(page) {
  await open(page, 'usage', { environment: 'production' });
  await page.getByLabel('Namespace').waitFor();
  for (const width of [1210, 820, PHONE.width]) {
    await page.setViewportSize({ width, height: 800 });
    const isCut = all => all.some(it => it.scrollWidth > it.clientWidth || (it.matches('select') && it.clientWidth < 100));
    assert.equal(await page.locator('.bar :is(.cut, select)').evaluateAll(isCut), false, `at ${width} pixels`);
  }
  await assertNoOverflow(page);
}

await run({
  async forms(page) {
    page.on('dialog', dialog => dialog.accept());
    for (const form of [mutes, sampling, slos]) await form(page);
  },

  async pages(page) {
    await search(page);
    await services(page);

    await open(page, `trace/${data.compared}`);
    await button(page, 'Compare').click();
    await button(page, 'With a usual one of this request').click();
    await page.waitForURL(/compare/);
    assert.ok(page.url().includes(data.usual), page.url());

    await open(page, 'import', { tenant: 'new' });
    const notice = page.getByText('Clew has no traces of a tenant');
    await notice.waitFor();
    const file = { name: 'a.json', mimeType: 'application/json', buffer: Buffer.from(data.file) };
    await page.locator('input[type=file]').setInputFiles(file);
    await notice.waitFor({ state: 'detached' });
    await header(page);
  },
});
