// Opens what was typed into a search field: a trace if it names one, and a search otherwise.
import { json, seconds } from '../api.ts';
import type { SearchResponse } from '../generated/api.ts';
import { running } from '../load.ts';
import { change, go, place, refreshed, span } from '../route.ts';
import { type Found, traceIdIn } from '../traceql/trace-id.ts';

/** Shorter hexadecimal text is more likely a number or a status code than an ID. */
const ID_DIGITS_MIN = 14;

export async function open(text: string): Promise<void> {
  const before = place.value;
  running.value++;
  const id = await resolveId(text).finally(() => running.value--);
  if (place.value !== before) return;
  if (id) go(`trace/${id.trace}`, { span: id.span });
  else if (before.page !== 'search') go('search', { q: text });
  else if ((before.query.get('q') ?? '') === text) refreshed.value++;
  else change({ q: text, box: undefined, limit: undefined, series: undefined });
}

async function resolveId(text: string): Promise<Found | undefined> {
  const id = traceIdIn(text);
  if (!id || id.trace.replace(/^0+/, '').length < ID_DIGITS_MIN) {
    // Zeros in front make even a small number an ID.
    return id && /0{8}/.test(text) ? id : undefined;
  }
  if (id.span || /trace[-_ ]?id|\/traces?\//i.test(text)) return id;
  // A request ID or a hash looks like a trace ID. If a lookup fails, the search will show why.
  const outline = json(`api/v2/traces/${id.trace}/outline`, { limit: 1 });
  if (await outline.catch(() => undefined)) return id;
  if (!/^[0-9a-f]{14,16}$/i.test(text)) return undefined;
  const parameters = { q: `{ span:id = "${text}" }`, limit: 2, ...seconds(span()) };
  const [trace, other] =
    (await json<SearchResponse>('api/search', parameters).catch(() => undefined))?.traces ?? [];
  if (!trace || other) return undefined;
  return { trace: trace.traceID.padStart(32, '0'), span: text.toLowerCase().padStart(16, '0') };
}
