// Scenarios of test_ui_explore.py.
import { assertNoOverflow, data, here, run, settle } from './browser.mjs';

const SEARCHES = [
  '-service=frontend',
  '(service=orders OR service=payments)',
  'service:orders kind:server status=5xx',
  'customer.id=customer-7 service=orders',
];
const MILLIS = { µs: 1e-3, ms: 1, s: 1e3 };

async function visit(page, path, parameters = {}) {
  await here(page, `#/${path}?${data.window}&${new URLSearchParams(parameters)}`);
  await settle(page);
}

async function rowsOf(page, table) {
  const rows = page.locator(`${table} tbody tr`);
  await rows.first().waitFor();
  await settle(page);
  return rows.evaluateAll(all => all.map(row => [...row.cells].map(cell => cell.textContent)));
}

async function pickCustomer(page, label) {
  await page.getByLabel(label).fill('customer.id');
  await page.getByLabel(label).press('Enter');
  await page.getByRole('columnheader', { name: 'any.customer.id' }).waitFor();
}

await run({
  async explore(page) {
    await visit(page, 'errors');
    await page.getByRole('button', { name: /NullPointerException/ }).click();
    const customers = page.getByRole('region', { name: 'Who was hit' }).getByRole('listitem');
    await customers.first().waitFor();
    const affected = await customers.allTextContents();
    await assertNoOverflow(page);
    await customers.getByRole('link').click();
    const affectedTraces = (await rowsOf(page, '.results')).length;

    const counts = {};
    for (const q of SEARCHES) {
      await visit(page, 'search', { q });
      const status = await page.getByText(/matching spans? in all/).textContent();
      counts[q] = Number(/([\d,]+) matching/.exec(status)[1].replaceAll(',', ''));
    }

    await visit(page, 'search', { q: 'service=orders | count_over_time()' });
    await pickCustomer(page, 'Any attribute');
    const groups = await rowsOf(page, '.series-table');

    await page.getByRole('tab', { name: 'Spans' }).click();
    await pickCustomer(page, 'Add a column');
    const spans = await rowsOf(page, '.span-table');
    await assertNoOverflow(page);

    await visit(page, 'service/orders');
    await page.getByRole('region', { name: 'Dependencies' }).getByRole('link', { name: /sales/ }).first().click();
    const link = page.getByRole('link', { name: /^SELECT country/ });
    const text = await link.textContent();
    await link.click();
    const durations = (await rowsOf(page, '.span-table')).map(([cell]) => cell.split(/\s/));
    const millis = durations.map(([number, unit]) => Number(number) * MILLIS[unit]);
    return { affected, affectedTraces, counts, groups, spans, statement: { text, millis } };
  },
});
