// Scenarios of test_ui_logs.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run } from './browser.mjs';

await run({
  async list(page) {
    await page.route('**/api/session', route =>
      route.fulfill({ json: { user: null, tenant: null, tenants: null, logs_url: 'https://logs.example/{traceId}' } }),
    );
    await here(page, `#/trace/${data.trace}?tab=logs`);
    const external = page.getByRole('link', { name: 'External logs' });
    assert.equal(await external.getAttribute('href'), `https://logs.example/${data.trace}`);
    const rows = page.locator('.log-row');
    assert.deepEqual(await rows.locator('.badge').allTextContents(), ['INFO', 'WARN', 'ERROR']);
    await assertNoOverflow(page);

    await page.getByRole('button', { name: 'Warnings' }).click();
    await page.getByText('2 of 3').waitFor();
    await page.getByLabel('Filter the logs').fill('FUNDS');
    await page.getByText('1 of 3').waitFor();
    await rows.getByRole('button').click();
    await page.getByLabel('Span', { exact: true }).getByText('charge failed').waitFor();

    await here(page, '#/service/shop');
    await page.locator('a[href="https://logs.example/"]').waitFor();
  },
});
