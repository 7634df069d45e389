// The scenario of test_ui_layout.py. It returns what is wrong with the pages.
import { DESKTOP, data, findOverflow, here, PHONE, run, settle } from './browser.mjs';

const LOOKS = { light: [DESKTOP, 'light'], dark: [DESKTOP, 'dark'], phone: [PHONE, 'light'] };

await run({
  async pages(page) {
    const faults = [];
    for (const [name, hash] of Object.entries(data.pages)) {
      await page.setViewportSize(DESKTOP);
      await here(page, `#/${hash}`);
      for (const [look, [size, colorScheme]] of Object.entries(LOOKS)) {
        await page.setViewportSize({ ...size, height: 1150 });
        await page.emulateMedia({ colorScheme });
        await settle(page);
        const found = [...(await page.getByRole('alert').allInnerTexts()), ...(await page.evaluate(findOverflow))];
        faults.push(...found.map(fault => `${name}, ${look}: ${fault}`));
        if (data.prefix) await page.screenshot({ path: `${data.prefix}-${name}-${look}.png` });
      }
    }
    await page.getByTitle('More pages').click();
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.waitForURL(/cluster/);
    return faults;
  },
});
