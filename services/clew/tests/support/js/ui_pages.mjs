// Opens pages, and reports what they have asked the server.
import { address, data, here, run, settle } from './browser.mjs';

await run({
  /** For each of `data.pages`, its requests to the API. */
  async record(page) {
    const recorded = {};
    for (const path of data.pages) {
      const responses = [];
      await page.goto('about:blank');
      const opened = performance.now();
      const record = response => responses.push({ response, seconds: (performance.now() - opened) / 1000 });
      page.on('response', record);
      await here(page, `#/${path}?${data.window}`);
      await settle(page);
      page.off('response', record);
      recorded[path] = responses
        .filter(({ response }) => response.url().includes('/api/'))
        .map(({ response, seconds }) => ({
          path: response.url().slice(address.length),
          status: response.status(),
          partial: response.headers()['x-clew-partial'] ?? '',
          seconds,
        }));
    }
    return recorded;
  },

  /** What the search page says of its figures, before and after the viewer asks for exact ones. */
  async countExactly(page) {
    const read = async () => {
      await settle(page);
      const service = await page.getByRole('region', { name: 'Service' }).locator('.facet-value').first().innerText();
      return { service, traces: await page.getByRole('region', { name: 'Traces' }).getByRole('status').innerText() };
    };
    await here(page, `#/search?${data.window}`);
    const first = await read();
    await page.getByRole('button', { name: 'Count exactly' }).click();
    return [first, await read()];
  },
});
