// Scenarios of test_ui_diagnose.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run } from './browser.mjs';

const card = (page, name) => page.getByRole('region', { name });
const badTrace = page => card(page, /^(Slow|Failed|Delayed) trace$/);
const selectedSpan = within => within.getByRole('treeitem', { selected: true });

await run({
  /** Returns the span at which each service's incident ends, and the clicks that it took. */
  async incidents(page) {
    await page.addInitScript(() => addEventListener('click', () => globalThis.clicks++, true));
    const reached = {};
    for (const service of data.services) {
      await here(page, '#/');
      await page.evaluate(() => {
        globalThis.clicks = 0;
      });
      await card(page, 'Incidents').getByRole('link', { name: service }).click();
      await card(page, 'Evidence').getByText('onset').waitFor();
      for (const trace of [badTrace(page), card(page, 'Normal trace')]) {
        await selectedSpan(trace).filter({ hasText: service }).waitFor();
      }
      await assertNoOverflow(page);
      await badTrace(page).getByRole('link', { name: 'Open trace' }).click();
      await card(page, 'Evidence').waitFor({ state: 'detached' });
      await selectedSpan(page).filter({ hasText: service }).waitFor();
      const [, traceId, spanId] = /trace\/(\w+)\?.*span=(\w+)/.exec(page.url());
      reached[service] = { traceId, spanId, clicks: await page.evaluate(() => globalThis.clicks) };
    }
    return reached;
  },

  async new_error(page) {
    await here(page, '');
    await card(page, 'Recent releases').getByRole('link', { name: /catalog 2\.3\.0.*slower/ }).waitFor();
    await assertNoOverflow(page);
    await card(page, 'New errors').getByText('NullPointerException').click();
    await page.getByText('Entry points').waitFor();
    await assertNoOverflow(page);
    await page.getByRole('link', { name: 'Open an example' }).click();
    await selectedSpan(page).filter({ hasText: 'payments' }).waitFor();
  },

  async hostile(page) {
    await here(page, '');
    // As soon as the watcher has opened an incident, its headline replaces the verdict.
    await page.getByRole('main').getByText(/fails in|Requests to <img .* fail\./).first().waitFor();
    await card(page, 'New errors').getByText('LongException').waitFor();
    await assertNoOverflow(page);
    await card(page, 'New errors').getByText('LongException').click();
    await page.getByText('Entry points').waitFor();
    await assertNoOverflow(page);
    await page.getByRole('main').getByRole('link', { name: 'Diagnose' }).click();
    await selectedSpan(badTrace(page)).waitFor();
    await assertNoOverflow(page);
    assert.equal(await page.evaluate(() => globalThis.harmed), undefined);
  },
});
