// Scenarios of test_ui_charts.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run, settle } from './browser.mjs';

const button = (within, name) => within.getByRole('button', { name, exact: true });
const link = (within, name) => within.getByRole('link', { name, exact: true });
const card = (page, name) => page.getByRole('region', { name, exact: true });

await run({
  /** Saves all that a page offers to a board of its name. Returns the drafts of its alert rules. */
  async charts(page) {
    const drafts = {};
    for (const [name, path] of Object.entries(data.pages)) {
      await here(page, `#/${path}`);
      await settle(page);
      const charts = await page.locator('.chart, .heatmap').all();
      const offers = await page.locator('.keep-buttons').all();
      // A search can be kept apart from its heatmap, and one panel of the board is that search.
      assert.ok(charts.length > 0, name);
      assert.equal(offers.length, charts.length + Number(['search', 'board'].includes(name)), name);
      for (const chart of charts) {
        await chart.getByTitle(data.marker, { exact: true }).waitFor({ state: 'attached' });
        const release = chart.getByTitle(name === 'service' ? '2' : 'api 2', { exact: true });
        await release.waitFor({ state: 'attached' });
      }
      await assertNoOverflow(page);

      const addresses = [];
      for (const [at, offer] of offers.entries()) {
        addresses.push(await link(offer, 'Alert on this').getAttribute('href'));
        await button(offer, 'Save').click();
        await offer.getByLabel('Title', { exact: true }).fill(`Panel ${at}`);
        await offer.getByLabel('Board, new or existing').fill(name);
        await button(offer, 'Add to the board').click();
        await link(offer, `Saved to ${name}`).waitFor();
        await settle(page);
      }
      drafts[name] = [];
      for (const address of addresses) {
        await here(page, '#/pins');
        await page.getByRole('heading', { name: /Pin/ }).first().waitFor();
        await here(page, address);
        drafts[name].push(await page.getByLabel('Query', { exact: true }).inputValue());
      }
    }
    return drafts;
  },

  async diagnosis(page) {
    await here(page, '#/diagnose?from=now-3m&to=now');
    await card(page, 'Markers').getByText(data.marker).waitFor();
  },

  async release_check(page) {
    const verdict = text => card(page, 'Verdict').getByText(text).waitFor();
    const check = async fields => {
      for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text);
      await button(page, 'Check').click();
    };
    await here(page, '#/service/api');
    await link(page, 'Check this release').click();
    await verdict(/^Failed$/);
    await verdict('api, 2 against 1: more errors');
    await card(page, 'Release 2').getByRole('row', { name: /POST \/orders.*50/ }).waitFor();
    await assertNoOverflow(page);

    await here(page, '#/');
    await link(page, 'Check a version').click();
    await check({ Service: 'worker', Version: '2' });
    await verdict(/^Passed$/);
    await check({ 'Requests needed to pass': '1000' });
    await verdict('exits with 3');
    await check({ 'Requests needed to pass': '', Against: '<b>0' });
    await verdict('<b>0 has no requests');
    await check({ Against: '2' });
    await page.getByText('another version').waitFor();
    assert.equal(await card(page, 'Verdict').count(), 0);
  },
});
