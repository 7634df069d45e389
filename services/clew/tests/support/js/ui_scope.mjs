// The environment and the namespace on every page.
import assert from 'node:assert/strict';
import { assertNoOverflow, here, run } from './browser.mjs';

async function textOf(page, marker) {
  await page.waitForFunction(
    word => document.querySelector('main').textContent.includes(word) && !document.querySelector('.skeleton, .progress.on'),
    marker,
  );
  return page.locator('main').textContent();
}

await run({
  async pages(page) {
    const [shown, requests] = [{}, []];
    page.on('request', request => requests.push(new URL(request.url())));
    await here(page, '#/');
    await page.getByRole('region', { name: 'Services' }).getByRole('link', { name: 'shop/api in staging' }).click();
    await page.getByRole('tab', { name: 'billing/api in production' }).waitFor();
    shown.namesake = await textOf(page, 'cherry');
    await assertNoOverflow(page);
    await page.getByLabel('Environment').selectOption('production');
    await page.getByRole('tab', { name: 'staging' }).waitFor({ state: 'detached' });
    await page.getByLabel('Namespace').selectOption('shop');
    await page.getByRole('heading', { name: 'api', exact: true }).waitFor();
    shown.Service = await textOf(page, 'apple');

    // Apart from incidents, mute rules and a few examples, these two pages only ask for results that viewers can share.
    const unshared = requests.filter(url => url.pathname.startsWith('/api/') && !url.searchParams.has('max_age'));
    const paths = new Set(unshared.map(url => url.pathname));
    assert.deepEqual(paths, new Set(['/api/session', '/api/search', '/api/incidents', '/api/mutes']));

    const links = page.getByRole('navigation', { name: 'Pages' }).getByRole('link');
    const unscoped = ['Incidents', 'Cluster'];
    for (const name of (await links.allTextContents()).filter(each => !unscoped.includes(each))) {
      await links.getByText(name).click();
      await page.locator('nav [aria-current]', { hasText: name }).waitFor();
      shown[name] = await textOf(page, 'apple');
    }
    return shown;
  },
});
