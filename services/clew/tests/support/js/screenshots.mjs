// The scenario of screenshots.py.
import { data, here, run, settle } from './browser.mjs';

await run({
  async readme(page) {
    const save = async name => {
      await settle(page);
      await page.mouse.move(0, 0);
      await page.screenshot({ path: `${data.directory}/${name}.png`, animations: 'disabled' });
    };
    const openIncident = async verdict => {
      await here(page, '#/incidents');
      await page.getByRole('link', { name: verdict }).click();
      await page.getByRole('region', { name: 'Evidence' }).getByText('onset').waitFor();
    };
    await page.setViewportSize({ width: 1280, height: 732 });
    await openIncident(/^catalog/);
    await save('incident');

    await page.setViewportSize({ width: 1280, height: 912 });
    await here(page, '#/diagnose?service=catalog');
    await page.getByRole('heading', { name: 'Diagnose' }).waitFor();
    await page.getByRole('region', { name: 'Evidence' }).getByText('onset').waitFor();
    await save('diagnosis');

    await openIncident(/ in payments/);
    await page.setViewportSize({ width: 1280, height: 760 });
    await page.getByRole('region', { name: 'Failed trace' }).getByRole('link', { name: 'Open trace' }).click();
    await page.getByRole('region', { name: 'Evidence' }).waitFor({ state: 'detached' });
    await page.getByText('NullPointerException').first().waitFor();
    await page.getByRole('treeitem', { selected: true }).waitFor();
    await save('trace');
  },
});
