// Requests to the API of the server that this page came from, with the viewer's tenant and credentials.

import { adminToken, askForToken, wantsAdminToken } from './admin-token.ts';
import { maxAge, requireFreshResults } from './freshness.ts';
import type { MatchedTrace, SearchResponse } from './generated/api.ts';
import { tenant } from './route.ts';
import { scopeQuery } from './scope.ts';
import { renewSignIn, requireSignIn, wantsSignIn } from './sign-in.ts';
import type { Span } from './time.ts';

export type Parameters = Record<string, string | string[] | number | boolean | undefined>;

const RANGE_LIMIT = /exceeds ([^(]+) \((\w+_range_max)\)/;
const UNIT_MS: Record<string, number> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };

/** An answer that is an error. */
export class Refusal extends Error {
  /** If the time range is too long: the longest that is allowed, in milliseconds. */
  readonly rangeMax: number | undefined;

  constructor(
    readonly status: number,
    message: string,
  ) {
    const [, longest, setting] = RANGE_LIMIT.exec(message) ?? [];
    super(longest ? `This can cover at most ${longest} (${setting}). Choose a shorter time range.` : message);
    const parts = [...(longest ?? '').matchAll(/(\d+)(ms|[smhdw])/g)];
    this.rangeMax =
      parts.reduce((sum, [, n, unit = '']) => sum + Number(n) * (UNIT_MS[unit] ?? 0), 0) || undefined;
  }

  /** Where in a TraceQL query the error is, both counted from 1. */
  get position(): { line: number; column: number } | undefined {
    const found = /parse error at line (\d+), col (\d+)/.exec(this.message);
    return found ? { line: Number(found[1]), column: Number(found[2]) } : undefined;
  }
}

/** Whether an error is an answer with this status. */
export const hasStatus = (error: unknown, status: number) =>
  error instanceof Refusal && error.status === status;

/** The address of a route of the API, below whatever path the page is at. */
export function address(path: string, parameters: Parameters = {}): string {
  const url = new URL(path, document.baseURI);
  url.hash = '';
  for (const [key, value] of Object.entries(parameters)) {
    for (const each of [value ?? []].flat()) url.searchParams.append(key, String(each));
  }
  return url.href;
}

export interface Options {
  signal?: AbortSignal | undefined;
  /** In place of the viewer's; empty for none. */
  tenant?: string;
  accept?: string;
  method?: string;
  /** JSON, or a file. */
  body?: string | Blob;
  /** The `ETag` of what a change replaces, or `null` if there must be nothing yet. Otherwise it fails with 412. */
  replaces?: string | null | undefined;
}

/** The response to a request; throws a `Refusal` unless it is a success. Signs in or asks for the admin token if need be. */
export async function request(
  path: string,
  parameters: Parameters,
  options: Options = {},
): Promise<Response> {
  // The browser's history can lead to another tenant while the prompt is open.
  const fixed = { ...options, tenant: options.tenant ?? tenant.value };
  let [wasAsked, wasRenewed] = [false, false];
  for (;;) {
    const token = adminToken.peek();
    const response = await send(address(path, parameters), fixed, token);
    if (response.ok) return response;
    const text = (await response.text()).trim();
    const refusal = new Refusal(response.status, text || `${response.status} ${response.statusText}`);
    if (wantsSignIn(response)) {
      // A token from before the server had a sign-in would hide the cookies.
      adminToken.value = '';
      const renewed = wasRenewed ? response : await renewSignIn();
      wasRenewed = true;
      if (renewed.ok) continue;
      if (renewed.status !== 401) throw new Refusal(renewed.status, await renewed.text());
      requireSignIn();
      throw new Refusal(401, 'You need to sign in.');
    }
    if (!wantsAdminToken(response)) throw refusal;
    // Another request has got a token meanwhile, or has found this one to be wrong.
    if (adminToken.peek() !== token) continue;
    adminToken.value = '';
    // The server no longer takes the token that the tab has kept, but this request may need none.
    if (token && !wasAsked) continue;
    if (!(await askForToken(refusal.message, token !== ''))) throw refusal;
    wasAsked = true;
  }
}

async function send(url: string, options: Options & { tenant: string }, token: string): Promise<Response> {
  const headers: Record<string, string> = { accept: options.accept ?? 'application/json' };
  if (token) headers.authorization = `Bearer ${token}`;
  const tenantName = options.tenant;
  // `fetch` fails on other characters as if the network were down.
  if (/[^ -~]/.test(tenantName))
    throw new Refusal(400, `the tenant “${tenantName}” has an unsupported character`);
  if (tenantName) headers['x-scope-orgid'] = tenantName;
  if (options.replaces) headers['if-match'] = options.replaces;
  if (options.replaces === null) headers['if-none-match'] = '*';
  if (options.body !== undefined) {
    headers['content-type'] = options.body instanceof Blob ? 'application/octet-stream' : 'application/json';
  }
  const init: RequestInit = { headers, method: options.method ?? 'GET' };
  if (options.signal) init.signal = options.signal;
  if (options.body !== undefined) init.body = options.body;
  let response: Response;
  try {
    response = await fetch(url, init);
  } catch (error) {
    if (options.signal?.aborted) throw error;
    throw new Refusal(0, 'Clew does not answer. Is it running, and is the network up?');
  }
  if (options.body instanceof Blob) requireFreshResults();
  return response;
}

export async function json<T>(path: string, parameters: Parameters = {}, options: Options = {}): Promise<T> {
  return (await request(path, parameters, options)).json();
}

/** A range as the API takes it: whole seconds, all of the range inside. */
export function seconds(range: Span): { start: number; end: number } {
  return { start: Math.floor(range.from / 1e3), end: Math.ceil(range.to / 1e3) };
}

/** Enough for the longest window of an SLO, at the default limit of searches. */
const PARTS_MAX = 13;

/**
 * The result of `load` for a range. If the server finds that too long, those for its parts, one after
 * another. `load` gets what there is so far, and returns `undefined` if that is enough.
 */
export async function inParts<T>(
  range: Span,
  load: (part: Span, soFar: T[]) => Promise<T | undefined>,
  order: 'asc' | 'desc' = 'desc',
): Promise<T[]> {
  const results: T[] = [];
  const loadAll = async (parts: Span[]) => {
    for (const part of parts) {
      const result = await load(part, results);
      if (result === undefined) break;
      results.push(result);
    }
    return results;
  };
  return loadAll([range]).catch(error => {
    const length = error instanceof Refusal && error.rangeMax;
    const { start, end } = seconds(range);
    const count = length ? Math.ceil(((end - start) * 1e3) / length) : Infinity;
    if (!length || count > PARTS_MAX) throw error;
    const parts = Array.from({ length: count }, (_, at) => ({
      from: Math.max(start * 1e3, end * 1e3 - (at + 1) * length),
      to: end * 1e3 - at * length,
    }));
    return loadAll(order === 'asc' ? parts.reverse() : parts);
  });
}

/** The newest traces of a search, in a range of any length. */
export async function newestTraces(parameters: Parameters, limit: number, range: Span, signal?: AbortSignal) {
  const tracesOf = (parts: SearchResponse[]) => distinctTraces(parts.flatMap(part => part.traces));
  const parts = await inParts<SearchResponse>(range, async (part, soFar) => {
    const missing = limit - tracesOf(soFar).length;
    const all = { ...parameters, ...seconds(part), limit: missing };
    return missing > 0 ? json<SearchResponse>('api/search', all, { signal }) : undefined;
  });
  const incomplete: Incomplete | undefined = parts.find(({ status }) => status === 'PARTIAL');
  return { ...incomplete, traces: tracesOf(parts) };
}

/** A trace on the border of two parts of a range is found in both. */
export const distinctTraces = (traces: MatchedTrace[]) => [
  ...new Map(traces.map(trace => [trace.traceID, trace])).values(),
];

/** A route that analyses a range, within the chosen scope. Its result may be shared with other viewers. */
export function analysis<T>(
  path: string,
  parameters: Parameters,
  range: Span,
  signal: AbortSignal,
): Promise<T> {
  return json(path, { ...scopeQuery(), ...parameters, ...seconds(range), max_age: maxAge() }, { signal });
}

/** From this length on, a range is analysed by the hour. */
const LONG_RANGE_MS = 12 * 3_600_000;

/** The parameter that keeps a long range about as cheap as an hour. */
export const hourlyIfLong = (range: Span) => (range.to - range.from >= LONG_RANGE_MS ? { hourly: true } : {});

/** An attribute's value in OTLP's JSON. */
export interface AnyValue {
  stringValue?: string;
  intValue?: string | number;
  doubleValue?: number | string;
  boolValue?: boolean;
  bytesValue?: string;
  arrayValue?: { values?: AnyValue[] };
  kvlistValue?: { values?: KeyValue[] };
}

export interface KeyValue {
  key: string;
  value?: AnyValue;
}

/** The value of an attribute, or of a label of a series. */
export const attribute = (pairs: KeyValue[] | undefined, key: string) =>
  pairs?.find(pair => pair.key === key)?.value;

/** A value as text. */
export function textOf(value: AnyValue | undefined): string {
  if (!value) return '';
  const { stringValue, intValue, doubleValue, boolValue, bytesValue, arrayValue, kvlistValue } = value;
  if (arrayValue) return `[${(arrayValue.values ?? []).map(textOf).join(', ')}]`;
  if (kvlistValue) {
    return `{${(kvlistValue.values ?? []).map(({ key, value }) => `${key}: ${textOf(value)}`).join(', ')}}`;
  }
  return String(stringValue ?? intValue ?? doubleValue ?? boolValue ?? bytesValue ?? '');
}

/** What an answer misses, said by the server. */
export type Incomplete = Pick<SearchResponse, 'status' | 'message'>;
