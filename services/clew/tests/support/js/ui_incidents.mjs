// Scenarios of test_ui_incidents.py.
import assert from 'node:assert/strict';
import { address, assertNoOverflow, data, here, run } from './browser.mjs';

await run({
  async incident(page) {
    const card = name => page.getByRole('region', { name, exact: true });
    const press = name => page.getByRole('button', { name }).click();
    const copy = async name => {
      await page.evaluate(() => navigator.clipboard.writeText(''));
      await press(name);
      return page.evaluate(() => navigator.clipboard.readText());
    };
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);

    await here(page, '#/');
    const items = card('Incidents').getByRole('listitem');
    await items.nth(1).waitFor();
    assert.equal(await page.locator('main .card').first().getAttribute('aria-label'), 'Incidents');
    const listed = (await items.allInnerTexts()).join(' ');
    assert.match(listed, /^50% of POST.*Declined in orders.*Open.*about 150.*search was \d+ ms slower.*Ended.*after 6 min/s);
    await page.getByText('likely cause').first().waitFor();
    assert.equal(await card('Diagnosis').getByRole('listitem').filter({ hasText: /Declined|slower/ }).count(), 0);
    await items.first().click();
    await page.getByRole('heading', { level: 1, name: /^50% of POST.* fail/ }).waitFor();
    await page.getByText(/^orders fails/).first().waitFor();
    await card('Evidence').getByText('onset').waitFor();
    await card('Affected endpoints').getByText('0% → 50%').waitFor();
    await card('Failed trace').getByRole('treeitem', { selected: true }).waitFor();
    await card('Who was hit').filter({ hasText: /acme\D*100.*globex\D*50/ }).waitFor();
    const spans = await page.getByRole('link', { name: 'Affected spans' }).getAttribute('href');
    // The first failure is in the second second of its minute.
    assert.equal(Date.parse(new URLSearchParams(spans).get('from')), Date.parse(data.onset) + 1_000);
    await assertNoOverflow(page);

    assert.match(await copy('Copy as Markdown'), /^# 50 % of POST.*orders fails.*about 150.*## Timeline/s);
    assert.equal(await copy('Copy link'), `${address}/#/incidents/${data.id}`);
    await page.getByRole('link', { name: 'checkout-team', exact: true }).waitFor();
    await page.getByRole('button', { name: 'Mute', exact: true }).click();
    await page.getByLabel('Why').fill('known <b>bug</b>');
    await page.getByRole('button', { name: 'Mute this incident', exact: true }).click();
    await page.getByText(/Muted until .*: known <b>bug<\/b>/).waitFor();
    await press('Unmute');
    await card('Timeline').getByText('No longer muted').waitFor();
    await press('Accept as normal');
    await press('Accept and end the incident');
    await card('Timeline').getByText('Accepted as the new normal').waitFor();

    await here(page, '#/service/orders?from=now-2h');
    await page.getByRole('link', { name: 'checkout-team', exact: true }).waitFor();
    await card('Incidents').getByText(/^50% of POST/).waitFor();
    await page.getByRole('button', { name: 'Mute', exact: true }).click();
    await page.getByRole('button', { name: 'Mute this service', exact: true }).click();
    await page.getByText(/Muted until .*service orders/).waitFor();
    await here(page, '#/errors?from=now-2h');
    await card('Error groups').getByText('muted', { exact: true }).waitFor();

    await here(page, '#/incidents?state=ended');
    await card('Mute rules').getByText(/service orders/).waitFor();
    await card('1 incident').getByText(/search was \d+ ms slower/).waitFor();
    await here(page, `#/incidents/${'0'.repeat(16)}`);
    await page.getByText('No such incident').waitFor();

    // With one cause, the diagnose page says the headline once.
    await here(page, '#/diagnose?service=search');
    await card('Evidence').waitFor();
    assert.equal(await page.getByText(/search was \d+ ms slower/).count(), 1);
    assert.equal(await page.evaluate(() => globalThis.harmed), undefined);
  },
});
