// Scenarios of test_ui_documents.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run, settle } from './browser.mjs';

const button = (page, name) => page.getByRole('button', { name, exact: true });
const link = (page, name) => page.getByRole('link', { name, exact: true });
const search = (page, query) => here(page, `#/search?q=${encodeURIComponent(query)}`);

async function addMarker(page, label) {
  await button(page, label).click();
  await page.getByLabel('What happened').fill(data.name);
  await page.getByLabel('When, if not now').fill('now-10m');
  await button(page, 'Add').click();
  await page.getByText(data.name).last().waitFor();
  await assertNoOverflow(page);
}

await run({
  async board(page) {
    await here(page, '#/boards');
    await addMarker(page, 'Add a marker');
    for (const [title, query] of [
      ['Requests', '{ } | rate()'],
      ['Failures', '{ status = error }'],
    ]) {
      await search(page, query);
      await settle(page);
      await page.getByTitle('Save to a board').first().click();
      await page.getByLabel('Title', { exact: true }).fill(title);
      await page.getByLabel('Board, new or existing').fill(data.name);
      await button(page, 'Add to the board').click();
      await link(page, `Saved to ${data.name}`).waitFor();
    }

    await here(page, '#/');
    await link(page, data.name).click();
    await page.getByRole('cell').getByRole('link', { name: 'POST /orders' }).first().waitFor();
    await page.locator('.board-panels .chart-mark').first().waitFor({ state: 'attached' });
    await assertNoOverflow(page);

    // The board and its versions are loaded apart, so each step waits for both.
    const panel = at => page.locator('.board-panels').getByRole('heading').nth(at);
    const shows = async (first, count) => {
      await panel(0).filter({ hasText: first }).waitFor();
      await button(page, 'Restore').nth(count - 2).waitFor();
    };
    await button(page, 'Edit').click();
    await button(page, 'Move up').last().click();
    await shows('Failures', 3);
    await button(page, 'Remove').first().click();
    await shows('Requests', 4);
    assert.equal(await button(page, 'Remove').count(), 1);
    await button(page, 'Restore').first().click();
    await shows('Failures', 5);
    await assertNoOverflow(page);
  },

  async alert(page) {
    const field = name => page.getByLabel(name, { exact: true });
    await search(page, '{ status = error }');
    await link(page, 'Alert on this').first().click();
    await field('Name').fill(data.name);
    assert.equal(await field('Query').inputValue(), '{ status = error } | count_over_time() > 0');
    await field('Window').fill('1h');
    await page.getByRole('region', { name: 'Preview' }).getByText('It would have fired 1 time').waitFor();
    await assertNoOverflow(page);
    await button(page, 'Save').click();
    await page.getByRole('cell', { name: '90', exact: true }).waitFor();
    await page.locator('td a[href*="trace/"]').first().waitFor();
    await assertNoOverflow(page);

    await button(page, 'Edit').click();
    await field('For').fill('9h');
    await button(page, 'Save').click();
    assert.match(await page.getByRole('alert').innerText(), /1h/);
    await field('For').fill('');
    await field('Query').fill('{ status = error } | count_over_time() > 90');
    await button(page, 'Save').click();
    await page.getByText('inactive').waitFor();

    await here(page, '#/alerts');
    await link(page, data.name).click();
    await button(page, 'Restore').waitFor();
    await button(page, 'Edit').click();
    page.once('dialog', dialog => dialog.accept());
    await button(page, 'Delete').click();
    await page.getByText('No alert rules yet').waitFor();
  },

  async note(page) {
    await here(page, `#/incidents/${data.incident}`);
    await addMarker(page, 'Add a note');
  },
});
