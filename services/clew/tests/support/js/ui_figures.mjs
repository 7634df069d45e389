// Scenarios of test_ui_figures.py.
import { data, here, run, settle } from './browser.mjs';

const scenarios = {
  /** The links to spans on each page, for each of its causes. Those of "Who was hit" narrow a figure. */
  async links(page) {
    const found = {};
    const shown = () => page.locator('main a[href^="#/search?"]:not(.affected a)')
      .evaluateAll(links => links.map(link => link.getAttribute('href')));
    for (const hash of data.pages) {
      await page.goto('about:blank');
      await here(page, hash);
      await settle(page);
      found[hash] = await shown();
      for (const tile of await page.locator('.cause-tile').all()) {
        await tile.click();
        await settle(page);
        found[hash].push(...await shown());
      }
    }
    return found;
  },

  async last_group(page) {
    await page.setViewportSize({ width: 1280, height: 400 });
    await here(page, data.hash);
    await page.waitForFunction(() => {
      const box = document.querySelector('.error-summary[aria-expanded=true]')?.getBoundingClientRect();
      return box && scrollY > 0 && box.top >= 0 && box.bottom <= innerHeight;
    });
  },
};

await run(scenarios);
