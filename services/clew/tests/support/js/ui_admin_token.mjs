// The prompt for the admin token, for a viewer on another machine.
import assert from 'node:assert/strict';
import { assertNoOverflow, data, here, run } from './browser.mjs';

await run({
  async change(page) {
    const button = name => page.getByRole('button', { name, exact: true });
    const dialog = page.getByRole('dialog', { name: 'This needs the admin token' });
    const enter = async token => {
      await dialog.getByLabel('Admin token').fill(token);
      await button('Continue').click();
    };
    await page.setExtraHTTPHeaders({ 'x-forwarded-for': '192.0.2.1' });
    await here(page, `#/trace/${data.trace}`);

    await button('Pin').click();
    const text = await dialog.innerText();
    assert.ok(text.includes('docker compose exec clew clew token admin') && text.includes('helm get notes'), text);
    await assertNoOverflow(page);
    await page.keyboard.press('Escape');
    const refusal = await page.getByRole('alert').innerText();
    assert.match(refusal, /token/);
    assert.equal(await dialog.count(), 0);

    await button('Pin').click();
    await enter('wrong');
    await dialog.getByText('Clew did not accept that token').waitFor();
    await enter(data.token);
    await button('Unpin').waitFor();

    await page.reload();
    page.once('dialog', confirmation => confirmation.accept());
    await button('Unpin').click();
    await button('Pin').waitFor();
    return page.evaluate(() => [Object.values(sessionStorage), Object.values(localStorage)]);
  },
});
