// Paths into JSON in the search box, and the tokens of services, releases and traces.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run, settle } from './browser.mjs';

const card = (page, name) => page.getByRole('region', { name, exact: true });
const cells = row => row.locator('td').allTextContents();

await run({
  async paths(page) {
    await here(page, '#/search');
    await page.locator('textarea').first().pressSequentially('app.order.p');
    await page.getByRole('option', { name: /^app\.order\.plan=/ }).click();
    await page.getByRole('option', { name: /"pro"/ }).click();
    await page.keyboard.press('Enter');
    await page.getByText('3 traces · 3 matching spans').first().waitFor();

    await here(page, `#/search?q=${encodeURIComponent('{} | count_over_time() by (json(span.app.order,"plan"))')}`);
    await page.getByRole('row', { name: /^free/ }).waitFor();
  },

  async tokens(page) {
    await here(page, '#/service/agent');
    const [release, usage] = [card(page, 'Release 2'), card(page, 'Tokens and cost')];
    await release.getByText('far more tokens').waitFor();
    assert.match(await release.textContent(), /Tokens per request: 230 → 4\.03?k/);
    await usage.getByText('121 calls without a cost').waitFor();
    assert.deepEqual(await cells(usage.locator('tbody tr').last()), ['small', '121', '128,000', '1,210', '1.28', '0']);
    await usage.getByLabel('Group by').fill('customer.id');
    await page.keyboard.press('Enter');
    await usage.getByText('globex').waitFor();
    await settle(page);
    await assertNoOverflow(page);

    await here(page, `#/trace/${data.trace}?tab=statistics`);
    await page.locator('.trace-summary').getByText('4,030 tokens in 2 calls, cost 0.02, 1 call without a cost').waitFor();
    await usage.getByText('large').waitFor();

    await here(page, '#/diagnose');
    await page.getByText(/agent uses 17\.5 times the tokens per request/).first().waitFor();

    await here(page, `#/search?q=${encodeURIComponent('{} | sum_over_time(span.gen_ai.usage.input_tokens)')}`);
    await page.getByText(/genai:inputTokens.*counts each call once/).waitFor();
  },
});
