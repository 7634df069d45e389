// Scenarios of the search page; test_ui_search.py describes their data.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { STEP_TIMEOUT, assertNoOverflow, data, here, run } from './browser.mjs';

const visit = (page, parameters = {}) => here(page, `#/search?${new URLSearchParams({ tenant: 'shop', ...parameters })}`);
const field = page => page.locator('#query');
const rows = page => page.locator('.results tbody tr');
const button = (scope, name) => scope.getByRole('button', { name, exact: true });
const region = (page, name) => page.getByRole('region', { name, exact: true });
const status = (page, text) => region(page, 'Traces').getByRole('status').filter({ hasText: text }).waitFor();
const tableRow = (page, text) => page.locator('.series-table tbody tr').filter({ hasText: text });

async function type(page, text) {
  await field(page).fill(text);
  await field(page).press('Enter');
}

/** Points at the chart until its tooltip has this text. A chart that is drawn again forgets the pointer. */
async function pointAt(page, x, text) {
  const deadline = Date.now() + STEP_TIMEOUT;
  for (let turn = 0; !(await page.locator('.chart-tooltip').getByText(text).isVisible()); turn++) {
    assert.ok(Date.now() < deadline, `no tooltip with ${text}`);
    await page.locator('.chart .u-over').hover({ position: { x: x + (turn % 2), y: 5 } });
  }
}

await run({
  async typed(page) {
    await visit(page);
    await type(page, 'customer.id=42 error=true');
    await status(page, /^2 traces · 2 matching spans/);
    assert.equal(
      await region(page, 'TraceQL that ran').locator('code').textContent(),
      '{ (any.customer.id = 42 || any.customer.id = "42" || event.customer.id = 42 || event.customer.id = "42") && status = error }',
    );

    await type(page, data.message);
    await status(page, /^1 trace /);
    await type(page, '"<b>REFUSED"');
    await page.locator('.results mark').getByText('<b>refused', { exact: true }).waitFor();
    assert.doesNotMatch(await rows(page).textContent(), /clew\.highlight/);

    await type(page, 'service=web');
    await status(page, /120 matching spans/);
    await button(region(page, 'Status'), 'error 3').click();
    await status(page, /^3 traces/);
    assert.equal(await field(page).inputValue(), 'service=web status=error');
    await button(region(page, 'Status'), 'Exclude error').click();
    await status(page, /117 matching spans/);

    // These contain an ID or look like one, but name no trace.
    for (const text of ['1000000001', `upstream.trace_id=${data.trace}`, `-trace_id=${data.trace}`]) {
      await type(page, text);
      await page.waitForURL(url => new URLSearchParams(url.hash.split('?')[1]).get('q') === text);
    }
    await status(page, /^First 50 traces/);

    // This has the form of a trace ID.
    await type(page, data.requestId);
    await page.locator('.results mark').getByText(data.requestId).waitFor();
    await type(page, data.span);
    await page.waitForURL(new RegExp(`trace/${data.trace}.*span=${data.span}`));
    await page.goBack();
    await type(page, data.trace.toUpperCase());
    await page.waitForURL(new RegExp(`trace/${data.trace}`));
  },

  async everywhere(page) {
    await visit(page, { q: data.requestId, from: 'now-1m', to: 'now' });
    await button(page, 'Search everything stored').click();
    await region(page, 'Traces of any time').locator('mark').getByText(data.requestId).waitFor();
    await button(page, 'Back to the time range').click();
    await page.getByText('No traces match').waitFor();
  },

  async list(page) {
    await visit(page, { q: 'service=web' });
    await status(page, /^First 50 traces/);
    await button(page, 'Duration').click();
    await rows(page).first().getByText('2.19 s').waitFor();
    const more = button(region(page, 'Traces'), 'Show more');
    await Promise.all([page.waitForRequest(/cursor=/), more.click()]);
    await status(page, /^First 100 traces/);
    await more.click();
    await status(page, /^120 traces/);
    const links = () => rows(page).locator('a').evaluateAll(all => all.map(link => link.href));
    const before = await links();
    assert.equal(new Set(before).size, 120);
    assert.match(await rows(page).last().textContent(), /[^\d]20 ms/);

    await rows(page).nth(110).scrollIntoViewIfNeeded();
    const scrolled = await page.evaluate(() => scrollY);
    assert.ok(scrolled > 1000);
    await rows(page).nth(110).locator('a').click();
    await page.getByRole('tree', { name: 'Spans' }).waitFor();
    await page.goBack();
    await page.waitForFunction(y => Math.abs(scrollY - y) < 2, scrolled);
    assert.deepEqual(await links(), before);
    await page.reload();
    await status(page, /^120 traces/);
    assert.deepEqual(await links(), before);

    await button(page, 'Export').click();
    const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'CSV').click()]);
    assert.match(download.suggestedFilename(), /\.csv$/);
    assert.equal(readFileSync(await download.path(), 'utf8').trim().split('\n').length, 121);
  },

  async compare(page) {
    await visit(page, { q: 'service=cart duration>1s', about: 'slow' });
    const slow = region(page, 'What is slow?');
    await slow.getByText('30 of 120 spans above').waitFor();
    assert.deepEqual(await slow.locator('h4').allTextContents(), ['service.version']);
    await assertNoOverflow(page);
    await visit(page, { q: 'error=true', about: 'errors' });
    await region(page, 'What fails?').getByText('No attribute stands out in web GET /cart').waitFor();

    await visit(page);
    await status(page, /360 matching spans/);
    await page.locator('.search-stale').first().waitFor({ state: 'detached' });
    const heatmap = await page.locator('.heatmap').boundingBox();
    await page.mouse.move(heatmap.x + 60, heatmap.y + 1);
    await page.mouse.down();
    await page.mouse.move(heatmap.x + heatmap.width - 1, heatmap.y + 50, { steps: 3 });
    await page.mouse.up();
    await status(page, /^30 traces · 30 matching spans/);
    await page.getByTitle('Clear the box').click();
    await status(page, /^First 50 traces/);
    await page.goBack();
    // The root spans have nothing in common, but those below them do.
    await region(page, 'What is slow in the services that they call?').getByTitle('2: 100% here, 0%').click();
    await page.waitForURL(/version/);
    await status(page, /^30 traces/);
  },

  async charts(page) {
    await visit(page, { q: 'service=web' });
    await page.getByRole('tab', { name: 'Error rate' }).click();
    await tableRow(page, '2.5%').waitFor();
    // Averaged over the steps, p50 would be about 500 ms and p99 about 600 ms.
    await page.getByRole('tab', { name: 'Latency' }).click();
    await tableRow(page, /(79|80)\.\d ms.*2\.(1[6-9]|2[01]) s/).waitFor();
    await pointAt(page, 600, 'p99');

    await type(page, '{ name = "load" } | count_over_time()');
    await tableRow(page, /spans120/).waitFor();
    await button(page.getByRole('group', { name: 'Group by' }), 'Version').click();
    await tableRow(page, /^190/).waitFor();
    await tableRow(page, /^230/).getByRole('link', { name: 'Traces' }).click();
    await status(page, /^30 traces/);
    await page.goBack();
    await page.locator('.chart-exemplar').last().click();
    await page.getByRole('tree', { name: 'Spans' }).waitFor();

    await visit(page, { q: '{ name = "GET" } | histogram_over_time(duration)' });
    await tableRow(page, /1\.05 ms120/).waitFor();
    await page.locator('.heatmap').waitFor();

    await page.route(/api\/metrics\/query\?/, async route => {
      const json = await (await route.fetch()).json();
      await route.fulfill({ json: { ...json, status: 'PARTIAL', message: 'shard 3 is away' } });
    });
    await visit(page, { q: '{} | rate()' });
    await region(page, 'Chart').getByText('shard 3 is away').waitFor();
    await button(region(page, 'Service'), 'web ≥ 120').waitFor();
    await page.unrouteAll({ behavior: 'wait' });
  },

  async many(page) {
    await visit(page, { tenant: 'many', q: 'needle' });
    await status(page, /4,000 matching spans/);
    await assertNoOverflow(page);
    const services = region(page, 'Service');
    await button(services, 'Show more').click();
    await services.getByRole('searchbox').fill('name-987');
    await services.getByRole('searchbox').press('Enter');
    await services.getByRole('button', { name: /name-987 4$/ }).waitFor();
    await page.getByTitle('Chart by Service').click();
    await page.getByText('10 of 1,000 series').waitFor();
    // Its steps were not among those that were fetched.
    await tableRow(page, '').nth(40).getByRole('button').click();
    await page.getByText(/^1 of 1,000 series/).waitFor();
    await pointAt(page, 100, '0/s');
    await assertNoOverflow(page);
    await button(page.getByRole('group', { name: 'Group by' }), 'Operation').click();
    await page.getByText('only the 30 highest').waitFor();
  },
});
