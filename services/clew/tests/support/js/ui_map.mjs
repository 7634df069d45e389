// The map, and the pages of services, databases, queues and hosts.
import assert from 'node:assert/strict';
import axe from 'axe-core';
import { assertNoOverflow, data, here, run, settle } from './browser.mjs';

const card = (page, name) => page.getByRole('region', { name, exact: true });
const node = (page, name) => page.getByRole('application').getByRole('button', { name, exact: true });
const labels = nodes => nodes.getByRole('button').evaluateAll(all => all.map(each => each.getAttribute('aria-label')).sort());
const stat = (page, label) => page.locator('.stat', { has: page.getByText(label, { exact: true }) });
const transform = page => page.locator('.map-canvas > svg > g').getAttribute('transform');
const parameter = (page, name) => new URLSearchParams(page.url().split('?')[1]).get(name);
const settled = page => page.waitForFunction(() => !document.querySelector('.skeleton, .progress.on'));

function milliseconds(text) {
  const [value, unit] = text.trim().split(' ');
  return Number(value) * { ms: 1, s: 1e3 }[unit];
}

/** The latencies of each row, which follow its name, rate and errors. */
async function latencies(table) {
  const rows = await table.locator('tbody tr').evaluateAll(all => all.map(row => [...row.cells].map(cell => cell.textContent)));
  return Object.fromEntries(rows.map(([name, , , ...cells]) => [name, cells.map(milliseconds)]));
}

/** Waits until every node is inside the frame of the map, and that inside the window. */
const fitted = page =>
  page.waitForFunction(() => {
    const frame = document.querySelector('.map-canvas').getBoundingClientRect();
    const isInside = box => box.left >= frame.left && box.right <= frame.right && box.top >= frame.top && box.bottom <= frame.bottom;
    return frame.bottom <= innerHeight && [...document.querySelectorAll('.map-node')].every(each => isInside(each.getBoundingClientRect()));
  });

/** Does something that moves the map, and waits until the address has the new view. */
async function move(page, action) {
  const before = parameter(page, 'view');
  await action();
  await page.waitForURL(() => parameter(page, 'view') !== before);
  return parameter(page, 'view')?.split(',').map(Number);
}

/** Runs in the page: texts of the map that overlap another text, or cross the outline of a node. */
function findOverlaps() {
  const boxes = selector =>
    [...document.querySelectorAll(selector)].map(element => ({ element, box: element.getBoundingClientRect() }));
  const [texts, outlines] = [boxes('.map-canvas text'), boxes('.map-node > path')];
  // The box of a text is higher than its letters.
  for (const { box } of texts) Object.assign(box, { y: box.y + 0.15 * box.height, height: 0.7 * box.height });
  const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  const contains = (a, b) => a.left <= b.left && b.right <= a.right && a.top <= b.top && b.bottom <= a.bottom;
  return texts.flatMap(({ element, box }, at) => {
    const isMisplaced = outline =>
      outline.element.parentNode === element.parentNode ? !contains(outline.box, box) : overlap(outline.box, box);
    // The count of hidden neighbours sits on the outline, and covers it.
    const crossed = element.closest('.map-more') ? [] : outlines.filter(isMisplaced);
    return [...texts.slice(at + 1).filter(other => overlap(box, other.box)), ...crossed].map(
      other => `${element.textContent} / ${other.element.textContent || other.element.getAttribute('aria-label')}`,
    );
  });
}

await run({
  async demo(page) {
    await here(page, `#/map?tenant=${data.tenant}`);
    await page.locator('.map-node.cause').first().waitFor();
    await settle(page);
    const texts = await page.locator('.map-canvas text').allTextContents();
    assert.deepEqual(texts.filter(text => text.includes('…')), []);
    for (const part of ['production', 'likely cause']) assert.ok(texts.some(text => text.includes(part)), part);
    assert.deepEqual(await page.evaluate(findOverlaps), []);
    for (const button of await page.locator('.map-node.cause').getByRole('button').all()) {
      await button.press('Enter');
      await button.and(page.locator('[aria-pressed=true]')).waitFor();
      assert.deepEqual(await page.evaluate(findOverlaps), []);
    }
    await page.evaluate(axe.source);
    const rules = { 'label-content-name-mismatch': { enabled: true } };
    const { violations } = await page.evaluate(options => window.axe.run('.map-canvas', options), { rules });
    assert.deepEqual(violations.map(({ id }) => id), []);
  },

  async fleet(page) {
    await here(page, '#/map');
    await node(page, 'Service s900, failing').waitFor();
    await fitted(page);
    assert.deepEqual(await labels(page.locator('.map-node.failing')), ['Service s900, failing']);
    assert.equal(await page.locator('.map-edge.failing').count(), 1);
    for (const name of ['s0', 's3', 's10', 's32', 's99', 's299']) await node(page, `Service ${name}`).waitFor();
    assert.deepEqual(await page.evaluate(findOverlaps), []);
    const shown = await page.locator('.map-node').count();
    await page.getByText(`${1002 - shown} of 1,002 nodes are hidden`).waitFor();

    await page.locator('.map-node:has(.map-more)').getByRole('button').first().click();
    await page.getByText(`${1002 - shown} of 1,002 nodes are hidden`).waitFor({ state: 'detached' });
    await fitted(page);
    const expanded = await labels(page.locator('.map-node'));
    assert.ok(expanded.length > shown);

    const [, , scale] = await move(page, () => page.getByRole('button', { name: 'Zoom in' }).click());
    const frame = await page.getByRole('application').boundingBox();
    await page.mouse.move(frame.x + 5, frame.y + 5);
    const wheeled = await move(page, () => page.mouse.wheel(0, -200));
    assert.ok(wheeled[2] > scale);
    const dragged = await move(page, async () => {
      await page.mouse.down();
      await page.mouse.move(frame.x + 105, frame.y + 5, { steps: 2 });
      await page.mouse.up();
    });
    assert.equal(dragged[0], wheeled[0] + 100);
    const keyed = await move(page, () => page.getByRole('application').press('ArrowRight'));
    assert.ok(keyed[0] < dragged[0]);

    const session = await page.context().newCDPSession(page);
    await session.send('Emulation.setTouchEmulationEnabled', { enabled: true });
    const before = await transform(page);
    await page.reload();
    await page.getByRole('complementary').waitFor();
    assert.equal(await transform(page), before);
    assert.deepEqual(await labels(page.locator('.map-node')), expanded);
    const touch = (type, ...offsets) =>
      session.send('Input.dispatchTouchEvent', { type, touchPoints: offsets.map((x, id) => ({ id, x: 400 + x, y: 400 })) });
    const pinched = await move(page, async () => {
      await touch('touchStart', -150, 150);
      await touch('touchMove', -100, 100);
      await touch('touchEnd');
    });
    assert.ok(pinched[2] < keyed[2]);
    await move(page, () => page.getByRole('application').press('0'));
    await fitted(page);

    // Enter comes before the next paint, and so before the search has started.
    await page.getByRole('combobox', { name: 'Find on the map' }).evaluate(async field => {
      field.focus();
      field.value = 'S233';
      field.dispatchEvent(new Event('input'));
      await Promise.resolve();
      field.dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter' }));
    });
    for (const name of ['s700', ...data.odd]) await node(page, `Service ${name}`).waitFor();
    await node(page, `Service ${data.odd[0]}`).press('Enter');
    await page.getByRole('heading', { name: data.odd[0] }).waitFor();
    await assertNoOverflow(page);
    await node(page, `Service ${data.odd[1]}`).click();
    await page.getByRole('link', { name: 'Open page' }).click();
    await card(page, 'Callers').getByRole('link', { name: 's233' }).waitFor();
    assert.equal(await page.locator('h1').textContent(), data.odd[1]);
    assert.equal(await page.evaluate(() => window.harmed), undefined);
  },

  async service(page) {
    await here(page, '#/service/cart');
    await card(page, 'Release 2.0').getByRole('row', { name: /GET \/cart.*1\.8\d s/ }).waitFor();
    await card(page, 'Callers').getByRole('columnheader', { name: 'p99' }).waitFor();
    await page.locator('.chart').nth(2).getByText('2.0', { exact: true }).waitFor();
    await settled(page);
    const latency = async label => milliseconds(await stat(page, label).locator('b').textContent());
    const shown = {
      totals: {
        requests: await stat(page, 'Rate').locator('small').textContent(),
        failures: await stat(page, 'Errors').locator('small').textContent(),
        p50: await latency('p50'),
        p99: await latency('p99'),
      },
      operations: await latencies(card(page, 'Operations')),
      callers: await latencies(card(page, 'Callers')),
      dependencies: await latencies(card(page, 'Dependencies')),
    };
    const tree = card(page, 'Where the time goes');
    await tree.getByRole('row', { name: /redis/ }).waitFor();
    await tree.getByRole('button', { name: 'Slowest 5%' }).click();
    await tree.getByText(/requests that took at least/).waitFor();
    await card(page, 'Error groups').getByRole('button', { name: 'GET /cart' }).click();
    await page.getByRole('link', { name: 'Open an example' }).waitFor();
    await assertNoOverflow(page);
    await card(page, 'Dependencies').getByRole('link', { name: 'redis' }).click();
    await page.getByText('50 calls').waitFor();
    return shown;
  },

  async slowdowns(page) {
    await here(page, '#/map');
    await node(page, 'Queue jobs').waitFor();
    assert.match(await page.locator('.map-label.lagging text').last().textContent(), /^lag (8\.9|9\.0)\d s$/);
    const unhealthy = await labels(page.locator('.map-node:not(.healthy)'));
    await card(page, 'Unhealthy').getByRole('link', { name: 'worker' }).click();
    await page.getByText('worker and its neighbours').waitFor();
    await here(page, '#/service/worker');
    await page.getByRole('status', { name: 'Lag' }).getByRole('link', { name: 'jobs' }).waitFor();
    return unhealthy;
  },

  async peers(page) {
    await here(page, '#/map');
    await node(page, 'Queue orders').waitFor();
    assert.deepEqual(await labels(page.locator('.map-node:not(.service)')), [
      'Database cache',
      'Database stock',
      'External host pay.example, failing',
      'Queue audit-log',
      'Queue invoices',
      'Queue orders',
    ]);
    assert.equal(await page.locator('.map-edge').count(), 10);
    await node(page, 'Queue orders').click();
    await page.getByRole('link', { name: 'Open page' }).click();
    await stat(page, 'mail').getByText('3.00 s over the range').waitFor();
    await card(page, 'Producers').getByRole('link', { name: 'orders' }).waitFor();
    await settled(page);
    assert.deepEqual(Object.keys(await latencies(card(page, 'Consumers'))), ['mail']);
    await assertNoOverflow(page);

    // Links from other pages have only the name.
    await here(page, '#/service/audit-log');
    await stat(page, 'audit').getByText('50.0 ms over the range').waitFor();
    await here(page, '#/service/invoices');
    await stat(page, 'billing').getByText('700 ms over the range').waitFor();
    await here(page, '#/service/cache');
    await page.getByText('120 calls').waitFor();
    await here(page, '#/service/pay.example');
    await page.getByText('30 failed', { exact: true }).waitFor();
    await card(page, 'Error groups').getByText('→ pay.example').waitFor();
    await here(page, '#/service/nothing');
    await page.getByText('Nothing of this name in this time range').waitFor();

    await here(page, '#/service/stock');
    await page.getByText('121 calls').waitFor();
    await card(page, 'Callers').getByRole('link', { name: data.caller }).waitFor();
    const statements = card(page, 'Slowest statements');
    // The statement of 120 variants takes more time than the one that is slowest.
    const [busiest, slowest] = [0, 1].map(at => statements.locator('tbody tr').nth(at));
    assert.match(await busiest.textContent(), /^SELECT \* FROM "stock" WHERE id = \*.*1\.20? s$/s);
    assert.match(await slowest.textContent(), /^SELECT \(column_\* \* \*\).*(79|80)\d ms800 ms$/s);
    assert.equal(await statements.locator('tbody tr').count(), 2);
    await settled(page);
    await assertNoOverflow(page);
    await card(page, 'Slow examples').locator('a.item').first().click();
    await page.waitForURL(/#\/trace\/\w+\?span=\w+/);
    await page.goBack();
    await slowest.getByRole('link').first().click();
    await page.locator('a[href^="#/trace/"]', { hasText: 'report' }).first().waitFor();
  },
});
