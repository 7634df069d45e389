// Opens what was typed into a search field: a trace if it names one, and a search otherwise.
import { json, seconds } from '../api.ts';
import type { PastedTrace, SearchResponse } from '../generated/api.ts';
import { running } from '../load.ts';
import { change, go, place, refreshed, span } from '../route.ts';
import { translate } from '../traceql/keys.ts';

export async function open(text: string): Promise<void> {
  const before = place.value;
  running.value++;
  const id = await resolveId(text).finally(() => running.value--);
  if (place.value !== before) return;
  if (id) go(`trace/${id.traceId}`, { span: id.spanId });
  else if (before.page !== 'search') go('search', { q: text });
  else if ((before.query.get('q') ?? '') === text) refreshed.value++;
  else change({ q: text, box: undefined, limit: undefined, series: undefined });
}

/** If a request fails, the search will show why. */
async function resolveId(text: string): Promise<Omit<PastedTrace, 'isCertain'> | undefined> {
  // Only a brace with a quote after it may be pasted JSON, so most TraceQL needs no request.
  if (/^\s*($|\{(?!\s*["'“]))/.test(text)) return undefined;
  const { trace, spanId } = (await translate(text, undefined, false).catch(() => undefined)) ?? {};
  if (trace?.isCertain) return trace;
  // A request ID or a hash looks like a trace ID.
  const outline = trace && json(`api/v2/traces/${trace.traceId}/outline`, { limit: 1 });
  if (await outline?.catch(() => undefined)) return trace;
  if (!spanId) return undefined;
  const parameters = { q: `{ span:id = "${spanId}" }`, limit: 2, ...seconds(span()) };
  const [found, other] =
    (await json<SearchResponse>('api/search', parameters).catch(() => undefined))?.traces ?? [];
  return found && !other ? { traceId: found.traceID.padStart(32, '0'), spanId } : undefined;
}
