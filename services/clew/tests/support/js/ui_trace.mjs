// Scenarios of test_ui_trace.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, DESKTOP, data, here, PHONE, run } from './browser.mjs';

const open = (page, trace, span) => here(page, `#/trace/${trace}?span=${`0${span}`.repeat(8)}`);
const panelOf = page => page.getByLabel('Span', { exact: true });
const rowOf = (page, key) => page.locator('.span-attribute', { has: page.getByText(key, { exact: true }) });
const widthOf = async locator => (await locator.boundingBox()).width;

/** The panel clips its content, so the check of the page does not see what sticks out of it. */
async function assertPanelFits(page) {
  await assertNoOverflow(page);
  for (const size of [PHONE, DESKTOP]) {
    await page.setViewportSize(size);
    assert.equal(await page.locator('.span-body').evaluate(body => body.scrollWidth - body.clientWidth), 0);
  }
}

await run({
  async panel(page) {
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await page.route('**/api/session', route =>
      route.fulfill({ json: { user: null, tenant: null, tenants: null, logs_url: 'https://logs.example/{spanId}' } }),
    );
    await open(page, data.order, 3);
    const panel = panelOf(page);
    const logs = panel.getByRole('link', { name: 'Logs of this span' });
    assert.equal(await logs.getAttribute('href'), 'https://logs.example/0303030303030303');

    await panel.getByText('Caused by: java.net.SocketTimeoutException').waitFor();
    assert.equal(await panel.getByText('Gateway.java:159').count(), 0);
    await panel.getByRole('button', { name: 'Show 57 frames' }).click();
    await panel.getByText('Gateway.java:159').waitFor();
    await assertPanelFits(page);

    const body = rowOf(page, 'request.body');
    await body.getByText('"order": 12345678901234567890,').waitFor();
    await body.getByTitle('Copy the value').click();
    await body.getByText('Copied').waitFor();
    assert.equal(await page.evaluate(() => navigator.clipboard.readText()), data.body);
    await body.getByRole('button', { name: 'Raw' }).click();
    await body.getByText(data.body).waitFor();

    const handle = page.getByRole('separator', { name: 'Width of the span panel' });
    const [before, box] = [await widthOf(panel), await handle.boundingBox()];
    await page.mouse.move(box.x + box.width / 2, box.y + 50);
    await page.mouse.down();
    await page.mouse.move(box.x + box.width / 2 - 200, box.y + 50);
    await page.mouse.up();
    const dragged = await widthOf(panel);
    assert.ok(Math.abs(dragged - before - 200) < 3, `${before} became ${dragged}`);
    await handle.press('ArrowLeft');
    const pressed = await widthOf(panel);
    assert.ok(pressed > dragged);
    await page.evaluate(() => localStorage.setItem('clew.logs', 'https://own.example/{service}'));
    await page.reload();
    assert.equal(await widthOf(panel), pressed);
    assert.equal(await logs.getAttribute('href'), 'https://own.example/payments');

    await open(page, data.order, 4);
    await rowOf(page, 'db.query.text').getByText('ORDER BY', { exact: true }).waitFor();
  },

  /** Clock skew, peers, links in both directions, and the comparison. */
  async navigation(page) {
    const duration = text => page.locator('.trace-duration', { hasText: text }).waitFor();
    await open(page, data.order, 2);
    await duration('43.0 ms');
    await page.getByText(/The clock of payments on node-b is about 22.0 ms behind/).waitFor();
    await page.getByRole('treeitem').filter({ hasText: 'POST, peer payments' }).waitFor();
    await page.getByRole('button', { name: 'Show recorded times' }).click();
    await page.reload();
    await duration('62.0 ms');
    await page.getByRole('button', { name: 'Adjust times' }).click();
    await page.getByRole('tab', { name: 'Statistics' }).click();
    await page.getByRole('row', { name: /^payments 36.0 ms/ }).waitFor();
    await assertNoOverflow(page);

    await page.getByRole('tab', { name: 'Links 1 in' }).click();
    await page.getByRole('link', { name: 'mailer send receipt' }).click();
    await panelOf(page).getByLabel('Links to').getByRole('link', { name: 'shop publish' }).click();
    await page.getByRole('treeitem').filter({ hasText: 'publish, peer order-events' }).waitFor();
    await panelOf(page).getByLabel('Linked from').getByText('send receipt').waitFor();

    await here(page, `#/compare/${data.chat}/${data.order}`);
    await page.getByRole('heading', { name: 'The second takes 42.0 ms longer' }).waitFor();
    await assertNoOverflow(page);
  },

  async conversation(page) {
    await open(page, data.chat, 8);
    const chat = panelOf(page).getByLabel('Conversation');
    for (const text of ['91,234', 'It ships today.', 'find_order', '"order": 12345678901234567890'])
      await chat.getByText(text).waitFor();
    assert.ok((await chat.textContent()).length < 5_000, 'only the beginning of a long prompt is laid out');
    await assertPanelFits(page);
    for (let step = 0; step < 4; step++) await chat.getByRole('button', { name: 'Show more' }).click();
    await chat.getByText('THE END').waitFor();
    await chat.getByRole('button', { name: 'Show earlier' }).click();
    await chat.getByText('question 200').waitFor();
    assert.equal(await page.evaluate(() => globalThis.harmed), undefined);
  },

  /** Where the first link with each name leads, from the span and from its error group. */
  async links(page) {
    const read = async () => {
      const found = {};
      for (const name of data.names) found[name] = await page.getByRole('link', { name }).first().getAttribute('href');
      return found;
    };
    await open(page, data.order, 3);
    const span = await read();
    await assertPanelFits(page);
    await here(page, '#/errors');
    await page.locator('.error-summary').click();
    const error = await read();
    await assertNoOverflow(page);
    return { span, error };
  },

  /** The queries behind "search for this". */
  async queries(page) {
    await open(page, data.order, 1);
    const links = panelOf(page).getByTitle('Search for this value');
    await links.first().waitFor();
    return links.evaluateAll(all => all.map(({ hash }) => new URLSearchParams(hash.split('?')[1]).get('q')));
  },
});
