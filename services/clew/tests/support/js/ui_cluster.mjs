// The scenario of test_health.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, here, run, settle } from './browser.mjs';

const HEADLINE = 'Clew is down: 2 of 3 nodes do not answer.';

await run({
  async down(page) {
    await here(page, '#/');
    const notice = page.getByRole('status', { name: 'Cluster' });
    await notice.getByText(`${HEADLINE} Start node-1 or node-2.`).waitFor();
    await settle(page);
    // Every card has failed, and none shows the long error of the server.
    assert.equal(await page.getByRole('alert').count(), 1);
    const text = await page.locator('main').innerText();
    assert.ok(text.split('\n').every(line => line.length < 350), text);
    await assertNoOverflow(page);

    await notice.getByRole('link').click();
    await page.getByRole('heading', { name: HEADLINE }).waitFor();
    await page.getByText('docs/runbooks.md#clewshardlost').waitFor();
    const shards = page.getByRole('region', { name: 'Shards' }).locator('tbody tr');
    await shards.filter({ hasText: /lost\s*none/ }).nth(2).waitFor();
    assert.equal(await page.getByRole('region', { name: 'Nodes' }).getByText('silent').count(), 2);
    assert.doesNotMatch(await page.locator('main').innerText(), /level \d/);
    await assertNoOverflow(page);
  },
});
