// Scenarios of test_ui_import.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run } from './browser.mjs';

/** Drags a file over the page, and drops it on the area with this text. */
async function drop(page, name, area) {
  const dataTransfer = await page.evaluateHandle(([name, base64]) => {
    const transfer = new DataTransfer();
    transfer.items.add(new File([Uint8Array.from(atob(base64), byte => byte.charCodeAt(0))], name));
    return transfer;
  }, [name, data[name]]);
  await page.locator('#main').dispatchEvent('dragenter', { dataTransfer });
  await page.getByText(area).dispatchEvent('dragover', { dataTransfer });
  await page.getByText(area).dispatchEvent('drop', { dataTransfer });
  await page.getByText(area).waitFor({ state: 'detached' });
}

const cardOf = (page, name) => page.getByRole('region', { name, exact: true });

await run({
  async drop(page) {
    await here(page, '#/search');
    await drop(page, 'old', 'Drop to import');
    await cardOf(page, 'old').getByText('Imported 2 spans of 1 trace.').waitFor();
    assert.match(await cardOf(page, 'old').innerText(), /Jaeger JSON/);

    await drop(page, 'shifted', 'Drop here to shift');
    assert.match(await cardOf(page, 'shifted').getByRole('alert').innerText(), /line 2: it is cut off/);

    await page.getByLabel('Shift timestamps').check();
    const buffer = Buffer.from(data.chosen, 'base64');
    await page.getByLabel('choose them').setInputFiles({ name: 'chosen', mimeType: 'application/json', buffer });
    await cardOf(page, 'chosen').getByText('shifted to now').waitFor();
    await assertNoOverflow(page);

    await cardOf(page, 'old').getByRole('link', { name: 'get /café' }).click();
    await page.getByRole('heading', { name: 'get /café' }).waitFor();
    assert.ok(page.url().includes(`#/trace/${data.trace}?from=1699999940`), page.url());
  },
});
