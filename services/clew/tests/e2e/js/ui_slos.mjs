// Scenarios of test_ui_slos.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, here, run, settle } from './browser.mjs';

await run({
  async slos(page) {
    const click = name => page.getByRole('button', { name, exact: true }).click();
    const fill = (label, value) => page.getByRole('textbox', { name: label, exact: true }).fill(value);
    const budget = page.locator('.stat', { hasText: 'Error budget left' });

    // 42 of 600 requests have failed, and 60 may.
    await here(page, '#/slos?from=now-4m&to=now');
    await page.getByRole('link', { name: 'products' }).click();
    assert.match(await budget.textContent(), /30%42 of 600 requests were bad/);
    for (const [title, value] of [['Error budget left', /left30%/], ['Burn rate over 5m', /rate3\.50×/]]) {
      const chart = page.locator('.chart', { hasText: title });
      const { width } = await chart.locator('.u-over').boundingBox();
      await chart.locator('.u-over').hover({ position: { x: width - 3, y: 20 } });
      assert.match(await chart.locator('.chart-tooltip').textContent(), value);
    }
    await page.getByRole('link', { name: 'Show all 30d' }).click();
    await settle(page);
    assert.equal(await page.getByRole('alert').count(), 0);
    const incidents = await page.getByRole('region', { name: 'Incidents that spent the budget' }).textContent();
    assert.match(incidents, /catalog/);
    assert.doesNotMatch(incidents, /payments/);
    await click('Edit');
    await page.getByText('This SLO is defined in a file').waitFor();

    await here(page, '#/slos?from=now-1h&to=now');
    await page.getByRole('link', { name: 'Why?' }).click();
    assert.match(await page.locator('.diagnose-verdict').textContent(), /^(?!.*payments).*catalog/);

    await here(page, '#/slos');
    await click('New SLO');
    await fill('Name', 'pay / all');
    await fill('Service', 'payments');
    await fill('Target', '100');
    await click('Save');
    await page.getByRole('alert').getByText('target: use a percentage').waitFor();
    await fill('Target', '99');
    await click('Save');
    await budget.getByText('used up').waitFor();
    await click('Edit');
    await fill('Target', '40');
    await assertNoOverflow(page);
    await click('Save');
    await budget.getByText('50%').waitFor();
    await click('Edit');
    page.once('dialog', dialog => dialog.accept());
    await click('Delete');
    await page.getByRole('link', { name: 'products' }).waitFor();
    await page.getByRole('link', { name: 'pay / all' }).waitFor({ state: 'detached' });
  },
});
