// Scenarios of test_ui_slos.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, here, run, settle } from './browser.mjs';

await run({
  async slos(page) {
    const click = name => page.getByRole('button', { name, exact: true }).click();
    const fill = (label, value) => page.getByLabel(label, { exact: true }).fill(value);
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
    await page.getByText(/^Over 30d, 90% of the requests for "GET .*" that web handles must succeed\.$/).waitFor();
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
    const suggested = field => page.locator(`#slo-${field}-values option`);
    await suggested('service').and(page.locator('[value=payments]')).waitFor({ state: 'attached' });
    await fill('Service', 'payments');
    await suggested('operation').first().waitFor({ state: 'attached' });
    const preview = page.getByRole('region', { name: 'Preview' });
    await fill('Faster than', '500');
    await preview.getByText('such as 500ms').waitFor();
    await fill('Faster than', '');
    await fill('Target', '40');
    // The saved SLO has the same figure below.
    await preview.locator('.stat', { hasText: 'Budget that would be left' }).getByText('50%').waitFor();
    await assertNoOverflow(page);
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
