// The scenario of test_ui_deployment.py.
import assert from 'node:assert/strict';
import { address, data, here, run, settle } from './browser.mjs';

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

await run({
  async walk(page) {
    const button = name => page.getByRole('button', { name, exact: true });
    const signIn = name =>
      page.setExtraHTTPHeaders({ authorization: `Basic ${btoa(`${name}:${data.tokens[name]}`)}` });
    const failed = [];
    page.on('response', response => response.status() >= 400 && failed.push(`${response.status()} ${response.url()}`));
    await signIn('ada');
    for (const [path, text] of Object.entries(PAGES)) {
      await here(page, `#/${path}?tenant=shop`);
      await settle(page);
      await page.locator('main', { hasText: text }).waitFor();
      assert.doesNotMatch(await page.locator('main').innerText(), /Incomplete/, path);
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
      await route.fulfill({ response: await route.fetch({ url: route.request().url().replace(address, data.other) }) });
    });
    await button('Save').click();
    await page.getByText('150 of 900 requests were bad').waitFor();
    await page.unrouteAll({ behavior: 'wait' });
    assert.deepEqual(failed, []);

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
