// Scenarios of test_ui_sign_in.py.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { DESKTOP, STEP_TIMEOUT, address, data, run, settle } from './browser.mjs';

const button = (page, name) => page.getByRole('button', { name, exact: true });

/** A page that may visit the provider. Its forms name a font on another host, which is not fetched. */
async function openPage(first) {
  const context = await first.context().browser().newContext({ viewport: DESKTOP, ignoreHTTPSErrors: true });
  context.setDefaultTimeout(STEP_TIMEOUT);
  await context.route(url => url.hostname !== '127.0.0.1', route => route.abort());
  return context.newPage();
}

async function enterName(page, name) {
  await page.locator('[name=login]').fill(name);
  await page.locator('[name=password]').fill('any');
  await button(page, 'Sign-in').click();
  await button(page, 'Continue').click();
}

/** Sends each request to the next node. */
async function balance(port, nodes) {
  let turn = 0;
  const server = createServer((incoming, response) => {
    const { method, headers, url: path } = incoming;
    const options = { host: '127.0.0.1', port: nodes[turn++ % nodes.length], method, headers, path };
    const forward = answer => answer.pipe(response.writeHead(answer.statusCode, answer.rawHeaders));
    incoming.pipe(request(options, forward).on('error', () => response.destroy()));
  });
  await once(server.listen(port, '127.0.0.1').unref(), 'listening');
}

await run({
  async cluster(first) {
    await balance(data.port, data.nodes);
    const [page, base] = [await openPage(first), `http://127.0.0.1:${data.port}/traces/`];
    const context = page.context();
    const cookies = async () => (await context.cookies()).filter(({ name }) => name.startsWith('clew_'));
    await page.goto(`${base}#/failure-rules`);
    await enterName(page, 'operator');
    await page.getByRole('heading', { name: 'Failure rules' }).waitFor();
    assert.ok((await cookies()).length > 3 && (await cookies()).every(({ httpOnly }) => httpOnly));

    // Without its ID token, as when that has expired, the page renews it and keeps what was typed.
    await page.getByLabel('Filter').fill('{ .code = 409 }');
    await page.getByLabel('Name').fill('conflict');
    await context.clearCookies({ name: /^clew_id/ });
    await button(page, 'Save').click();
    await page.getByRole('link', { name: 'conflict' }).click();
    await page.getByRole('cell', { name: 'operator@example.com', exact: true }).waitFor();
    await settle(page);

    // Without any token, the provider's own session is enough.
    await context.clearCookies({ name: /^clew_/ });
    await page.reload();
    await page.getByRole('cell', { name: 'operator@example.com', exact: true }).waitFor();
    const header = (await cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');

    await page.getByTitle('Settings').click();
    await button(page, 'Sign out').click();
    await button(page, 'Sign in').waitFor();
    assert.deepEqual(await cookies(), []);
    await button(page, 'Sign in').click();
    // The provider has revoked the consent along with the token.
    await button(page, 'Continue').click();
    await page.getByRole('cell', { name: 'operator@example.com', exact: true }).waitFor();
    return header;
  },

  async command(first) {
    const command = spawn(process.env.CLEW_BINARY, ['login', '--no-browser', '--url', address], {
      env: { XDG_CONFIG_HOME: data.home },
    });
    process.on('exit', () => command.kill());
    const printed = text(command.stdout);
    let notes = '';
    command.stderr.on('data', chunk => {
      notes += chunk;
    });
    while (!notes.includes('\n')) await once(command.stderr, 'data');
    const [page, link] = [await openPage(first), new URL(/http\S+/.exec(notes)[0])];
    const port = Number.parseInt(link.searchParams.get('state'), 10);
    assert.equal((await page.goto(`http://127.0.0.1:${port}/?state=other&code=other`)).status(), 400);
    await page.goto(link.href);
    if (data.cancel) await page.getByText('Cancel').click();
    else await enterName(page, 'reader');
    await page.getByText('return to the terminal').waitFor();
    return (await printed) + notes;
  },
});
