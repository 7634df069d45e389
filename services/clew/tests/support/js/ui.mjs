// Scenarios of test_ui.py.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { data, here, run } from './browser.mjs';

const chosen = page => page.locator('#chosen-span');
const waterfall = page => page.getByRole('tree', { name: 'Spans' });

const scenarios = {
  /** What the page says to paste is pasted, and the page shows the trace by itself. */
  async first_span(page) {
    // The status names the port. Here it takes longer than the interval between refreshes.
    await page.route(/\/status(\?|$)/, route => setTimeout(() => route.continue().catch(() => {}), 2_500));
    await here(page, '');
    const command = await page.locator('.welcome pre').first().textContent();
    await page.getByText('Waiting for the first span').waitFor();
    assert.ok(command.includes(`:${data.port}/`), command);
    execFileSync('bash', ['-c', command]);
    await page.getByRole('link', { name: 'checkout' }).first().click();
    await page.getByRole('region', { name: 'Operations' }).getByRole('link', { name: 'POST /cart', exact: true }).click();
    await page.locator('.results').getByText('POST /cart').first().waitFor();
  },

  /** The list of services may be older than the first span. Its trace can be pinned by default. */
  async stale_home(page) {
    await page.route(/\/api\/service-health/, route => route.fulfill({ json: { seconds: 3600, services: [] } }));
    await here(page, '');
    await page.getByRole('heading', { name: 'The first spans have arrived' }).waitFor();
    await page.unrouteAll();
    await page.getByRole('region', { name: 'Services' }).getByText(/\/s$/).first().waitFor();
    await here(page, `#/trace/${data.trace}`);
    await page.getByRole('button', { name: 'Pin', exact: true }).waitFor();
  },

  /** A typo is shown at its place; the repaired query finds the trace. */
  async typo(page) {
    await here(page, '#/search');
    const field = page.getByLabel('Trace ID or TraceQL query');
    await field.fill('{ resource.service.name = "shop" && nme = "x" }');
    await field.press('Enter');
    await page.getByRole('alert').filter({ hasText: 'parse error' }).waitFor();
    assert.equal(await page.locator('.here').textContent(), 'nme');
    await field.fill('{ resource.service.name = "shop" && name = "GET /slow" }');
    await field.press('Enter');
    await page.locator('.results').getByText('GET /slow').first().waitFor();
    await page.getByRole('alert').waitFor({ state: 'detached' });
  },

  /** Names and values are offered from what was sent. */
  async completion(page) {
    await here(page, '#/search');
    const field = page.getByLabel('Trace ID or TraceQL query');
    await field.pressSequentially('{ serv');
    await page.getByRole('option', { name: 'resource.service.name' }).waitFor();
    await field.press('Tab');
    await field.pressSequentially(' = ');
    await page.getByRole('option', { name: '"shop"' }).click();
    assert.equal(await field.inputValue(), '{ resource.service.name = "shop"');
  },

  /** From the list to the trace, which is folded and walked through with keys. */
  async fold(page) {
    await here(page, `#/search?q=${encodeURIComponent('{ name = "GET /slow" }')}`);
    await page.locator('.results a').first().click();
    await waterfall(page).waitFor();
    await page.keyboard.press('Home');
    await chosen(page).filter({ hasText: 'shop, GET /slow' }).waitFor();
    await page.keyboard.press('ArrowDown');
    await chosen(page).filter({ hasText: 'db, SELECT' }).waitFor();
    await page.keyboard.press('Home');
    await page.keyboard.press('ArrowLeft');
    await chosen(page).and(page.locator('[aria-expanded=false]')).waitFor();
    await page.keyboard.press('ArrowDown');
    assert.match(await chosen(page).textContent(), /GET \/slow/);
    const details = page.getByLabel('Span', { exact: true });
    await details.getByText('cart-7').waitFor();
    await page.reload();
    await chosen(page).filter({ hasText: 'shop, GET /slow' }).waitFor();
  },

  /** From a slow service to the one that is to blame, and to a trace that shows it. */
  async diagnose(page) {
    await here(page, '#/service/shop');
    await page.getByRole('link', { name: 'Why is it slow' }).click();
    await page.getByRole('heading', { name: /^stock is \d+ ms slower/ }).first().waitFor();
    await page.getByRole('link', { name: 'Compare traces' }).click();
    await page.getByRole('heading', { name: 'longer' }).waitFor();
    await page.locator('.changes').getByText('stock').first().waitFor();
  },

  /** A trace of very many spans opens, scrolls to its end and is searched. */
  async large(page) {
    await here(page, `#/trace/${data.trace}`);
    await page.getByText(`${data.spans.toLocaleString('en')} spans`).waitFor();
    await page.getByRole('button', { name: 'All', exact: true }).click();
    await page.keyboard.press('End');
    await chosen(page).filter({ hasText: 'step' }).waitFor();
    await page.getByLabel('Find in trace').fill(data.last);
    await page.locator('.finder').getByText(/^(1 of )?1$/).waitFor();
    await page.getByLabel('Find in trace').press('Enter');
    await chosen(page).filter({ hasText: data.last }).waitFor();
  },

  /** A name that is markup is a text everywhere. */
  async markup(page) {
    await here(page, '#/search');
    await page.locator('.results').getByText(data.name).first().click();
    await waterfall(page).waitFor();
    await page.keyboard.press('Home');
    await page.getByLabel('Span', { exact: true }).getByText(data.name).first().waitFor();
    assert.equal(await page.evaluate(() => globalThis.harmed), undefined);
  },

  /** How much is loaded before something is to be seen. */
  async first_paint(page) {
    const loaded = [];
    page.on('requestfinished', async request => loaded.push(request));
    await here(page, '');
    await page.getByRole('banner').waitFor();
    const files = loaded.filter(request => !/\/(api|status)/.test(request.url()));
    const sizes = await Promise.all(files.map(request => request.sizes()));
    return { requests: files.length, bytes: sizes.reduce((sum, size) => sum + size.responseBodySize, 0) };
  },
};

await run(scenarios);
