// Scenarios of test_ui_pins.py.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run } from './browser.mjs';

await run({
  async pin(page) {
    const button = name => page.getByRole('button', { name, exact: true });
    await here(page, `#/trace/${data.fitting}`);
    await button('Pin').click();
    await button('Unpin').waitFor();

    await here(page, `#/trace/${data.surplus}`);
    await button('Pin').click();
    assert.match(await page.getByRole('alert').innerText(), /quota/);
    await assertNoOverflow(page);

    await page.getByRole('link', { name: 'All pins' }).click();
    const link = page.getByRole('cell').getByRole('link', { name: 'POST /checkout' });
    assert.ok((await link.getAttribute('href')).includes(data.fitting));
    await assertNoOverflow(page);
    page.once('dialog', dialog => dialog.accept());
    await button('Unpin').click();
    await page.getByText('Nothing is pinned').waitFor();
  },
});
