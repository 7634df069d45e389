// The scenario of test_ui_deployment.py.
import assert from 'node:assert/strict';
import { address, data, here, run, STEP_TIMEOUT, settle } from './browser.mjs';

const PAGES = {
  '': 'shop/api in staging',
  incidents: 'Mute rules',
  diagnose: 'fail',
  errors: 'GET /apple',
  map: 'apple-db',
  'service/api': 'GET /banana',
  usage: 'GET /cherry',
  sampling: 'Current rules',
  cluster: 'node-2',
  search: 'GET /apple',
};

/** On a busy machine, shards elect leaders at any time. A page then says so, and a reload has everything. */
async function expectWhole(page, text) {
  const deadline = Date.now() + STEP_TIMEOUT;
  for (;;) {
    await settle(page);
    if (!/Incomplete|Try again/.test(await page.locator('main').innerText())) break;
    assert.ok(Date.now() < deadline, `${page.url()} stays incomplete`);
    await page.reload();
  }
  await page.locator('main', { hasText: text }).waitFor();
}

await run({
  async walk(page) {
    const button = name => page.getByRole('button', { name, exact: true });
    const signIn = name =>
      page.setExtraHTTPHeaders({ authorization: `Basic ${btoa(`${name}:${data.tokens[name]}`)}` });
    const refused = [];
    page.on('response', response => [400, 401, 403].includes(response.status()) && refused.push(response.url()));
    await signIn('ada');
    for (const [path, text] of Object.entries(PAGES)) {
      await here(page, `#/${path}?tenant=shop`);
      await expectWhole(page, text);
    }
    await page.locator('.results a').first().click();
    await button('Pin').click();
    await button('Unpin').waitFor();

    // As behind a load balancer, one node saves the SLO, and another has yet to hear of it.
    await here(page, '#/slos?tenant=shop');
    await button('New SLO').click();
    await page.getByLabel('Name', { exact: true }).fill('requests');
    await page.getByLabel('Service', { exact: true }).fill('api');
    await page.route(/api\/slos\/requests/, async route => {
      const url = route.request().url().replace(address, data.other);
      const headers = { ...route.request().headers(), origin: data.other };
      await route.fulfill({ response: await route.fetch({ url, headers }) });
    });
    await button('Save').click();
    await page.waitForURL(/slos\/requests/);
    await expectWhole(page, '150 of 900 requests were bad');
    await page.unrouteAll({ behavior: 'wait' });
    assert.deepEqual(refused, []);

    // A viewer has a single tenant, and may change nothing.
    await signIn('vic');
    await page.goto('about:blank');
    await here(page, '#/slos/requests');
    await button('Edit').click();
    await button('Save').click();
    await page.getByRole('alert').getByText('operate').waitFor();
    await here(page, '#/search?tenant=other');
    await page.getByText('You may not read the tenant “other”').first().waitFor();
  },
});
