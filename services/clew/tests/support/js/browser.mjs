// Uses the web UI as a person does, in a real browser. A script passes its scenarios to `run`; then
// `node SCRIPT SCENARIO ADDRESS [JSON]` fails with the reason, or prints what the scenario returns.
import assert from 'node:assert/strict';
import { chromium } from 'playwright-core';

export const DESKTOP = { width: 1280, height: 800 };
export const PHONE = { width: 375, height: 740 };
/** Ends a test that would hang. It is long because the other suites share the machine. */
export const STEP_TIMEOUT = 120_000;

const [name, base, given = '{}'] = process.argv.slice(2);
export const address = base;
export const data = JSON.parse(given);
export const here = (page, hash) => page.goto(`${address}/${hash}`);

/** Waits until nothing has been loading for some frames, in which a response would start the next request. */
export async function settle(page) {
  await page.evaluate(() => {
    window.idleFrames = 0;
  });
  await page.waitForFunction(() => {
    const isIdle = document.querySelector('main > *') && !document.querySelector('.skeleton, .progress.on');
    window.idleFrames = isIdle ? window.idleFrames + 1 : 0;
    return window.idleFrames > 4;
  });
}

/** Runs in the page: what sticks out of the window or of its card, unless something scrolls or clips it. */
export function findOverflow() {
  const root = document.documentElement;
  const found = root.scrollWidth > root.clientWidth ? [`the page is ${root.scrollWidth} pixels wide`] : [];
  for (const element of document.querySelectorAll('#app *')) {
    const box = element.getBoundingClientRect();
    if (box.width <= 1 || element.ownerSVGElement || !element.checkVisibility()) continue;
    const isFloating = node => ['absolute', 'fixed'].includes(getComputedStyle(node).position);
    let [limit, floats] = [root.clientWidth, isFloating(element)];
    for (let parent = element.parentElement; parent; parent = parent.parentElement) {
      const isClipped = getComputedStyle(parent).overflowX !== 'visible';
      if (isClipped || (parent.matches('.card') && !floats)) {
        limit = isClipped ? Infinity : parent.getBoundingClientRect().right;
        break;
      }
      floats ||= isFloating(parent);
    }
    if (box.right > limit + 1) {
      found.push(`<${element.localName} class="${element.getAttribute('class') ?? ''}"> ${element.textContent.slice(0, 40)}`);
    }
  }
  return found.slice(0, 6);
}

/** Fails if what the page shows now is too wide for a laptop or for a phone. */
export async function assertNoOverflow(page) {
  const before = page.viewportSize();
  for (const size of [DESKTOP, PHONE]) {
    await page.setViewportSize(size);
    // Charts follow the new width some frames later.
    const deadline = Date.now() + STEP_TIMEOUT;
    let found;
    do {
      await page.evaluate(() => new Promise(requestAnimationFrame));
      found = await page.evaluate(findOverflow);
    } while (found.length > 0 && Date.now() < deadline);
    assert.ok(found.length === 0, `overflow at ${size.width} pixels:\n${found.join('\n')}`);
  }
  await page.setViewportSize(before);
}

/** Runs the scenario that the command line names. Script errors and requests to other hosts fail it. */
export async function run(scenarios) {
  // The UI needs no GPU, and emulating one is expensive.
  const args = ['--disable-gpu', '--disable-software-rasterizer'];
  const browser = await chromium.launch({ executablePath: process.env.BROWSER_BINARY, args });
  try {
    const page = await browser.newPage({ viewport: DESKTOP });
    const troubles = [];
    page.on('pageerror', error => troubles.push(`the page failed: ${error.message}`));
    page.on('console', message => {
      if (/Content Security Policy|Trusted/.test(message.text())) troubles.push(message.text());
    });
    page.on('request', request => {
      if (!request.url().startsWith(address) && /^https?:/.test(request.url())) troubles.push(request.url());
    });
    page.setDefaultTimeout(STEP_TIMEOUT);
    const result = await scenarios[name](page).catch(async error => {
      throw new Error(`${error.message}\nThe page shows:\n${(await page.locator('body').innerText()).slice(0, 2_000)}`);
    });
    assert.deepEqual(troubles, []);
    process.stdout.write(JSON.stringify(result ?? null));
  } finally {
    await browser.close();
  }
}
