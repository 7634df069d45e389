// The scenarios of test_ui_shop.py. They return the values that pages show.
import assert from 'node:assert/strict';
import { data, here, run, settle } from './browser.mjs';

const button = (page, name) => page.getByRole('button', { name, exact: true });
const rangeButton = page => page.getByTitle('Time range', { exact: true });
const numbers = text => text.replaceAll(',', '').match(/[\d.]+/g).map(Number);
const withoutNamespace = name => name.split('/').at(-1);
const nanos = text => numbers(text)[0] * { µs: 1e3, ms: 1e6, s: 1e9 }[text.split(' ')[1]];

async function open(page, hash) {
  await here(page, hash);
  await settle(page);
  assert.deepEqual(await page.getByRole('alert').allInnerTexts(), [], hash);
}

/** What Home, the map and the errors count, in the form of a ledger. */
async function counts(page, window) {
  await open(page, `#/?${window}`);
  const services = await page.locator('.home-services tbody tr').evaluateAll(rows =>
    rows.map(row => [row.querySelector('.service-name').title, row.querySelector('[title$=failed]').title]));
  await open(page, `#/map?${window}`);
  const table = page.getByRole('region', { name: 'Calls on the map' });
  await table.getByRole('button').click();
  const calls = await table.locator('tbody tr').evaluateAll(rows =>
    rows.map(({ cells }) => [[cells[0].textContent, cells[1].textContent], cells[2].firstChild.title]));
  await open(page, `#/errors?${window}`);
  return {
    requests: Object.fromEntries(services.map(([name, text]) => [withoutNamespace(name), numbers(text).reverse()])),
    calls: Object.fromEntries(calls.map(([ends, text]) => [ends.map(withoutNamespace).join(' -> '), numbers(text)[0]])),
    failures: numbers(await page.locator('.stat-value').first().innerText())[0],
  };
}

/** Points at the end of the first chart. */
async function lastTooltip(page) {
  await settle(page);
  const plot = page.locator('.u-over').first();
  const { width } = await plot.boundingBox();
  await plot.hover({ position: { x: width - 2, y: 30 } });
  return page.locator('.chart-tooltip');
}

async function lastValue(page, name) {
  const row = (await lastTooltip(page)).locator('div', { has: page.getByText(name, { exact: true }) });
  return numbers(await row.locator('b').innerText())[0];
}

/** A zoom stays in its tab and its page, and a copied address keeps its minutes. */
async function checkLinks(page) {
  await open(page, '#/errors?from=now-15m&to=now');
  assert.match(await (await lastTooltip(page)).innerText(), /incomplete/);
  await page.reload();
  await settle(page);
  assert.equal(await rangeButton(page).innerText(), 'Last 15 minutes');
  const failures = await page.locator('.stat-value').first().innerText();
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await page.getByTitle('Copy link').click();
  await page.getByText('Copied').waitFor();
  const links = [page.url(), await page.evaluate(() => navigator.clipboard.readText())];

  const plot = page.locator('.u-over');
  await plot.dragTo(plot, { sourcePosition: { x: 50, y: 30 }, targetPosition: { x: 200, y: 30 } });
  await page.waitForURL(/from=20/);
  assert.match(await page.getByRole('link', { name: 'Home', exact: true }).getAttribute('href'), /to=now/);
  await open(page, '');
  assert.equal(await rangeButton(page).innerText(), 'Last hour');
  await open(page, '#/?from=now-3m&to=now');
  await page.getByText('All traffic has stopped').waitFor();

  await page.clock.setFixedTime(Date.now() + 864e5);
  for (const link of links) {
    await open(page, '#/import');
    await open(page, new URL(link).hash);
    assert.equal(await page.locator('.stat-value').first().innerText(), failures);
  }
}

await run({
  async presets(page) {
    const refused = [];
    page.on('response', response => response.status() >= 400 && refused.push(response.url()));
    await open(page, '');
    await rangeButton(page).click();
    const presets = data.presets ?? (await page.locator('.usual button').allInnerTexts());
    const listed = await page.locator('.bar nav a').evaluateAll(all => all.map(link => link.hash.split('?')[0]));
    const others = [
      ...listed.filter(path => !['#/', '#/map', '#/errors'].includes(path)).map(path => `${path}?`),
      '#/service/orders?offset=7d',
      '#/service/sales?kind=database',
      '#/service/order-events?kind=queue',
      '#/search?q={}|rate()',
    ];
    const shown = [];
    for (const preset of presets) {
      const window = `from=now-${preset}&to=now`;
      shown.push(await counts(page, window));
      for (const hash of others) await open(page, `${hash}&${window}`);
    }
    assert.deepEqual(refused, []);
    return shown;
  },

  async charts(page) {
    const window = `from=${data.end - 3600}&to=${data.end}`;
    await open(page, `#/service/frontend?${window}`);
    const rates = [await lastValue(page, 'Rate')];
    for (const period of ['Yesterday', 'Last week']) {
      await button(page, period).click();
      rates.push(await lastValue(page, `Rate, ${period.toLowerCase()}`));
    }
    await page.evaluate(() => {
      const { fillText } = CanvasRenderingContext2D.prototype;
      globalThis.labels = [];
      CanvasRenderingContext2D.prototype.fillText = function (text, ...place) {
        labels.push(text);
        fillText.call(this, text, ...place);
      };
    });
    await button(page, 'Log scale').click();
    await page.waitForFunction(() => labels.join().includes('10 ms,100 ms,1 s'));

    const query = encodeURIComponent('{ resource.service.name = "traefik" && kind = server } | count_over_time()');
    await open(page, `#/search?q=${query}&offset=1d&${window}`);
    const counts = [await lastValue(page, 'Value'), await lastValue(page, 'Value, yesterday')];
    await open(page, `#/errors?offset=1d&${window}`);
    const failures = [await lastValue(page, 'Failures'), await lastValue(page, 'Failures, yesterday')];
    await checkLinks(page);
    return { rates, counts, failures };
  },

  async expired(page) {
    for (const path of ['search', 'service/orders']) {
      await open(page, `#/${path}?${data.window}`);
      await page.getByLabel('Expired spans').waitFor();
    }
    await page.getByText('Error whose spans are no longer available').waitFor();
    return counts(page, data.window);
  },

  async cause(page) {
    await open(page, '');
    await page.getByText('All traffic stopped', { exact: true }).waitFor();
    await open(page, '#/search?q={}|rate() by (resource.service.name)');
    const colours = await page.locator('.chart-legend i').evaluateAll(keys => keys.map(key => key.style.background));
    assert.equal(new Set(colours).size, 7);
    await open(page, `#/map?${data.window}`);
    const names = async nodes => {
      const labels = (await page.locator(nodes).all()).map(node => node.locator('.map-name, .map-scope').allTextContents());
      return (await Promise.all(labels)).sort();
    };
    return { causes: await names('.map-node.cause'), victims: await names('.map-node.failing:not(.cause)') };
  },

  async waterfall(page) {
    const row = page.getByRole('treeitem');
    await open(page, `#/trace/${data.loop}`);
    const [, repeats, total] = /(\d+) × SELECT.*, (\S+ \S+) in all/.exec(await row.textContent());
    await page.keyboard.press('ArrowRight');
    await row.filter({ hasNotText: '×' }).waitFor();
    await button(page, 'Fold repeats').click();
    await row.filter({ hasText: '×' }).waitFor();

    await open(page, `#/trace/${data.late}`);
    await page.getByRole('button', { name: 'Shorten gaps', pressed: true }).waitFor();
    const [, wait] = /after (.*) in the queue/.exec(await row.textContent());
    return { repeats: Number(repeats), total: nanos(total), wait: nanos(wait) };
  },
});
