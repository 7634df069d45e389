// The page of usage.
import { assertNoOverflow, data, here, run, settle } from './browser.mjs';

await run({
  async largest(page) {
    const card = name => page.getByRole('region', { name });
    await here(page, `#/usage?${data.window}`);
    const row = card('Services').locator('tbody tr').first();
    await row.getByRole('button', { name: 'Shrink' }).click();
    const shown = { first: await row.locator('td').allTextContents(), page: await page.locator('main').textContent() };
    await assertNoOverflow(page);
    await card('Broken instrumentation').locator('article', { hasText: 'Clock skew' }).getByRole('link').click();
    await page.waitForURL(/#\/trace\//);
    await settle(page);
    await page.getByText('behind-skewed').first().waitFor();
    await page.goBack();
    await row.getByRole('link').click();
    await page.getByText('Nothing found').waitFor();
    await card('Attributes').getByRole('button', { name: 'Shrink' }).first().click();
    return { ...shown, rule: await card('Attributes').locator('pre').textContent() };
  },
});
