// The page of sampling.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run } from './browser.mjs';

await run({
  async halve(page) {
    const card = name => page.getByRole('region', { name, exact: true });
    const button = name => page.getByRole('button', { name, exact: true });
    const result = card('What these rules would keep');
    const stat = label => result.locator('.stat', { hasText: label }).locator('.stat-value').textContent();
    await here(page, `#/usage?${data.window}`);
    await card('In the bucket').getByRole('link', { name: 'Shrink with sampling' }).click();
    await card('Current rules').getByText('There are none').waitFor();

    const rules = page.getByRole('textbox', { name: 'Rules' });
    await rules.fill('keep 10%');
    await button('Try').click();
    await page.getByRole('alert').getByText('add the age').waitFor();
    await rules.fill('keep 10% after 6h');
    await button('Try').click();
    await result.getByText('can remove traces with errors').waitFor();
    await button('Apply rules').waitFor();
    // What was not tried cannot be applied.
    await rules.fill('keep none after 6h');
    await button('Apply rules').waitFor({ state: 'detached' });

    await page.getByLabel('Shrink the stored bytes to').selectOption('half');
    await button('Propose rules').click();
    await card('Apply').getByText('older than 2s').waitFor();
    for (const label of ['Failed traces', 'Slow traces']) assert.equal(await stat(label), '100%');
    await card('Services that lose most').getByText('frontend').waitFor();
    const percent = Number(/\d+/.exec(await stat('Stored bytes'))[0]);
    await assertNoOverflow(page);

    let question;
    page.once('dialog', dialog => {
      question = dialog.message();
      dialog.accept();
    });
    await button('Apply rules').click();
    await page.getByText('The rules are applied').waitFor();
    return { percent, question, current: await card('Current rules').locator('pre').textContent() };
  },
});
