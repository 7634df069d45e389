// For work on the UI: bundles it at every request for the page, and passes other requests to a running Clew.
// `node dev.mjs [http://localhost:3200 [PORT]]`; port 0 takes a free one.
import { createServer, request } from 'node:http';
import { bundle } from './bundle.mjs';

const [clew = 'http://localhost:3200', port = '3201'] = process.argv.slice(2);
const TYPES = { html: 'text/html', js: 'text/javascript', css: 'text/css', svg: 'image/svg+xml' };

let files = new Map();

async function serve(name, response) {
  if (name === 'index.html') {
    ({ files } = await bundle());
    // With the server's policy, what it would forbid fails here, too.
    const policy = (await fetch(clew)).headers.get('content-security-policy');
    if (policy) response.setHeader('content-security-policy', policy);
  }
  if (!files.has(name)) return response.writeHead(404).end();
  response.setHeader('content-type', `${TYPES[name.split('.').at(-1)]}; charset=utf-8`);
  return response.end(files.get(name));
}

function forward(incoming, response) {
  const options = { method: incoming.method, headers: incoming.headers };
  const outgoing = request(new URL(incoming.url, clew), options, answer => {
    response.writeHead(answer.statusCode, answer.headers);
    answer.pipe(response);
  });
  outgoing.on('error', error => {
    if (!response.headersSent) response.writeHead(502);
    response.end(`${clew}: ${error.message}\n`);
  });
  response.on('close', () => outgoing.destroy());
  incoming.pipe(outgoing);
}

const server = createServer((incoming, response) => {
  const file = incoming.url === '/' ? 'index.html' : /^\/ui\/\w+\/([\w.-]+)$/.exec(incoming.url)?.[1];
  if (file) serve(file, response).catch(error => response.writeHead(500).end(`${error.message}\n`));
  else forward(incoming, response);
});
server.listen(Number(port), '127.0.0.1', () => {
  process.stdout.write(`http://127.0.0.1:${server.address().port}/\n`);
});
