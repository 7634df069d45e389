// Scenarios of test_ui_failure_rules.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run } from './browser.mjs';

const button = (page, name) => page.getByRole('button', { name, exact: true });
const link = (page, name) => page.getByRole('link', { name, exact: true });

await run({
  async create(page) {
    await here(page, '#/errors');
    await link(page, 'Failure rules').click();
    await page.getByLabel('Name').fill(data.name);
    await page.getByLabel('Filter').fill('{ }');
    await button(page, 'Save').click();
    await page.getByRole('alert').getByText('it matches every span').waitFor();
    await page.getByLabel('Filter').fill('{ span.code = 404 }');
    await page.getByLabel('Count as').selectOption('no failure');
    await button(page, 'Save').click();
    await link(page, data.name).waitFor();
    await assertNoOverflow(page);
  },

  async follow(page) {
    await here(page, `#/trace/${data.trace}?span=${data.span}`);
    await page.getByText('It was sent with the status error').getByRole('link').click();
    await page.getByRole('region', { name: 'Edit the failure rule' }).waitFor();
    assert.equal(await page.getByLabel('Count as').inputValue(), 'ok');
    await page.getByLabel('Description').fill('A miss is normal');
    await button(page, 'Save').click();
    await page.getByRole('cell').getByText('A miss is normal').waitFor();
    await link(page, data.name).click();
    await button(page, 'Restore').waitFor();
    page.once('dialog', confirmation => confirmation.accept());
    await button(page, 'Delete').click();
    await page.getByText('No rules').waitFor();
  },
});
