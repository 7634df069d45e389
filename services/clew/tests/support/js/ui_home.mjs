// Scenarios of test_ui_home.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, PHONE, run } from './browser.mjs';

const services = page => page.getByRole('region', { name: 'Services' });
const names = page => services(page).locator('tbody .service-name');
const milliseconds = text => Number.parseFloat(text) * (text.endsWith(' s') ? 1e3 : 1);

await run({
  /** The figures of each service, while all cards but that of the SLOs fail. */
  async figures(page) {
    await page.route(/api\/(diagnose|errors|changes)/, route => route.fulfill({ status: 503, body: 'overloaded' }));
    const counts = { good: 9, total: 10, sli: 0.9, budgetLeft: 0.25, windowSeconds: 86_400 };
    const slo = { service: 'cart', target: 0.99, ...counts, query: { bad: '{}' } };
    const slos = [
      { ...slo, name: 'calm', health: 'fine' },
      { ...slo, name: 'burning', health: 'burns_fast', page: true },
    ];
    await page.route(/api\/slos/, route => route.fulfill({ json: { slos } }));
    await here(page, '');
    const burning = page.getByRole('region', { name: 'Burning SLOs' }).getByRole('link');
    assert.match(await burning.textContent(), /^burningcart · 25% of the budget left/);
    await assertNoOverflow(page);
    await page.getByRole('region', { name: 'Diagnosis' }).getByText('overloaded').waitFor();
    const shown = {};
    for (const name of ['cart', 'cron']) {
      const cells = services(page).getByRole('row').filter({ hasText: name }).getByRole('cell');
      const duration = async at => milliseconds(await cells.nth(at).getByText(/\d m?s$/).textContent());
      const errors = await cells.nth(2).locator('span').getAttribute('title');
      shown[name] = { errors, p50: await duration(3), p99: await duration(4) };
    }
    return shown;
  },

  /** Ranking, filters, and the way back to the same place. */
  async fleet(page) {
    await here(page, '');
    await services(page).getByText('2,000', { exact: true }).waitFor();
    await services(page).getByRole('row').nth(1).filter({ hasText: 'culprit' }).getByText('slower').waitFor();
    assert.equal(await names(page).count(), 25);
    assert.equal(await services(page).getByText('failing').count(), 0);
    await assertNoOverflow(page);

    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByText('Page 2 of 80').waitFor();
    await names(page).last().scrollIntoViewIfNeeded();
    // The cards above the list change their height at any time, such as when an incident opens.
    await page.evaluate(() => addEventListener('click', () => Object.assign(globalThis, { leftAt: scrollY }), true));
    await names(page).last().click();
    await services(page).waitFor({ state: 'detached' });
    const scrolled = await page.evaluate(() => globalThis.leftAt);
    assert.ok(scrolled > 300);
    await page.goBack();
    await page.getByText('Page 2 of 80').waitFor();
    await page.waitForFunction(
      y => Math.abs(scrollY - Math.min(y, document.documentElement.scrollHeight - innerHeight)) < 2,
      scrolled,
    );

    await page.getByLabel('Filter services by name').fill('SERVICE 1995');
    await services(page).getByText('1 of 2,000').waitFor();
    assert.deepEqual(await names(page).allTextContents(), ['service-1995 in production']);
    await page.getByLabel('Filter services by name').fill('');
    await page.getByLabel('Environment').selectOption('staging');
    await services(page).getByText('2', { exact: true }).waitFor();
    assert.deepEqual(await names(page).allTextContents(), data.staging);
    await services(page).getByRole('row').nth(2).getByRole('img', { name: 'p99 over time' }).waitFor();
    assert.equal(await page.evaluate(() => globalThis.harmed), undefined);
  },

  /** Choosing and mistyping a tenant, a typed time, and getting around on a phone. */
  async tenants(page) {
    await here(page, '');
    await page.getByLabel('Tenant name').fill('shop');
    await page.keyboard.press('Enter');
    await names(page).getByText('shop-api').waitFor();
    await here(page, '#/map?tenant=shpo');
    await page.getByRole('alert').getByText('no traces of a tenant named “shpo”').waitFor();
    await page.getByRole('button', { name: 'Did you mean shop?' }).click();
    await page.waitForURL(/tenant=shop/);

    await here(page, '#/errors?tenant=billing&from=now-3h&to=now');
    await page.getByText('No errors in this time range').waitFor();
    await page.keyboard.press('/');
    await page.waitForURL(/#\/search\?at=\d+&from=now-3h&to=now&tenant=billing$/);

    await page.getByTitle('Time range').click();
    await page.getByLabel('From', { exact: true }).fill('18:20');
    await page.keyboard.press('Enter');
    await page.getByTitle('Time range').getByText('18:20 – now').waitFor();

    await page.setViewportSize(PHONE);
    for (const link of await page.getByRole('navigation', { name: 'Pages' }).getByRole('link').all()) {
      const { x, y, width, height } = await link.boundingBox();
      assert.ok(x >= 0 && x + width <= PHONE.width + 1 && y + height <= PHONE.height, await link.textContent());
    }
    await page.getByRole('navigation', { name: 'Pages' }).getByText('Diagnose').click();
    await page.getByRole('heading', { name: 'Diagnose' }).waitFor();
    await assertNoOverflow(page);
    await page.getByTitle('More pages').click();
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    await assertNoOverflow(page);
  },

  async signed_in(page) {
    await page.setExtraHTTPHeaders({ authorization: `Bearer ${data.token}` });
    await here(page, '#/?tenant=c');
    await page.getByRole('heading', { name: 'You may not read the tenant “c”' }).waitFor();
    await page.getByRole('banner').getByText('ada').waitFor();
    await page.getByTitle('Tenant', { exact: true }).click();
    const choices = page.getByRole('region', { name: 'Tenant' }).locator('.tenant-list button');
    await choices.first().waitFor();
    assert.deepEqual(await choices.allTextContents(), ['a', 'b']);
    await choices.last().click();
    await page.waitForURL(/tenant=b/);
  },
});
