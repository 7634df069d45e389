// The scenario of screenshots.py.
import { data, here, run } from './browser.mjs';

await run({
  async readme(page) {
    const save = async name => {
      await page.locator('.skeleton, .progress.on').first().waitFor({ state: 'detached' });
      await page.mouse.move(0, 0);
      await page.screenshot({ path: `${data.directory}/${name}.png`, animations: 'disabled' });
    };
    const openCause = async service => {
      await page.getByRole('navigation', { name: 'Causes' }).getByTitle(service, { exact: true }).first().click();
      await page.getByRole('region', { name: 'Evidence' }).getByText('onset').waitFor();
    };
    await page.setViewportSize({ width: 1280, height: 1000 });
    await here(page, '#/diagnose');
    await openCause('catalog');
    await save('diagnosis');

    await openCause('payments');
    await page.setViewportSize({ width: 1280, height: 760 });
    await page.getByRole('region', { name: 'Failed trace' }).getByRole('link', { name: 'Open trace' }).click();
    await page.getByRole('region', { name: 'Evidence' }).waitFor({ state: 'detached' });
    await page.getByText('NullPointerException').first().waitFor();
    await page.getByRole('treeitem', { selected: true }).waitFor();
    await save('trace');
  },
});
