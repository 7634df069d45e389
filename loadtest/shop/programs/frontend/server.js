// The shop's API for browsers: Express, fetch, ioredis and pino.

const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');
const { trace } = require('@opentelemetry/api');
const express = require('express');
const Redis = require('ioredis');
const log = require('pino')();

const { SHOP_CATALOG, SHOP_FRONTEND, SHOP_ORDERS, SHOP_SESSIONS, SHOP_STATE, SHOP_VERSION } = process.env;
const ledger = fs.openSync(path.join(SHOP_STATE, 'ledger'), 'a');
const sessions = new Redis(`redis://${SHOP_SESSIONS}`, { maxRetriesPerRequest: 0, retryStrategy: () => 200 });
sessions.on('error', error => log.debug(error));

function count(key, ok) {
  fs.writeSync(ledger, `${key}\t${ok ? 'ok' : 'failed'}\n`);
}

async function countCall(callee, call) {
  let ok = false;
  try {
    const result = await call();
    ok = true;
    return result;
  } finally {
    count(`frontend -> ${callee}`, ok);
  }
}

async function fetchText(url, options) {
  const response = await fetch(url, { ...options, signal: AbortSignal.timeout(25_000) });
  const text = await response.text();
  if (!response.ok) throw new Error(`Request failed with status code ${response.status}`);
  return text;
}

function callCatalog(route) {
  return countCall('catalog', () => fetchText(`http://${SHOP_CATALOG}${route}`));
}

function callOrders(customer, options) {
  const headers = { 'X-Customer': customer };
  return countCall('orders', () => fetchText(`http://${SHOP_ORDERS}/orders`, { headers, ...options }));
}

async function authenticate(request, response, next) {
  request.customer = await countCall('sessions', () => sessions.get(`session:${request.get('X-Session')}`));
  if (!request.customer) return response.sendStatus(401);
  trace.getActiveSpan()?.setAttribute('customer.id', request.customer);
  next();
}

// Deliberate bugs: a cart may lack `shipping` and `promotion`.
function shippingCountry(cart) {
  return cart.shipping.address.country;
}

function couponCode(cart) {
  return cart.promotion.coupon;
}

const app = express();

app.get('/healthz', (_request, response) => response.send('ok'));

app.get('/api/products/:id', async (request, response) => {
  response.type('json').send(await callCatalog(`/products/${Number(request.params.id)}`));
});

app.get('/api/products/:id/reviews', async (request, response) => {
  response.type('json').send(await callCatalog(`/products/${Number(request.params.id)}/reviews`));
});

// Pairs of equal calls that really run in parallel.
app.get('/api/compare', async (request, response) => {
  const products = [request.query.a, request.query.b].map(Number);
  await Promise.allSettled(products.map(id => countCall('sessions', () => sessions.incr(`compared:${id}`))));
  response.json(await Promise.all(products.map(id => callCatalog(`/products/${id}`))));
});

app.get('/api/orders', authenticate, async (request, response) => {
  response.send(await callOrders(request.customer));
});

app.post('/api/checkout', express.json(), authenticate, async (request, response) => {
  const cart = request.body;
  const body = new URLSearchParams({ country: shippingCountry(cart), currency: cart.currency });
  if (SHOP_VERSION === '3.3.0') body.set('coupon', couponCode(cart));
  response.status(201).send(await callOrders(request.customer, { method: 'POST', body }));
});

app.use((error, _request, response, _next) => {
  log.error(error, 'Could not serve the page');
  response.sendStatus(500);
});

setInterval(() => {
  if (fs.existsSync(path.join(SHOP_STATE, 'synchronous-job'))) execFileSync('sleep', ['0.6']);
}, 800);

const { hostname, port } = new URL(`http://${SHOP_FRONTEND}`);
app.listen(Number(port), hostname).prependListener('request', (_request, response) => {
  response.on('finish', () => count('frontend', response.statusCode < 500));
});
