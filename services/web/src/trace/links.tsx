// Span links in both directions: to other traces, and from other traces to this one.
import { type Incomplete, json, seconds } from '../api.ts';
import type { MatchedTrace, SearchResponse } from '../generated/api.ts';
import { type Loaded, useLoad } from '../load.ts';
import { href, tenant } from '../route.ts';
import { Card, ServiceName, Skeleton } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { duration } from '../time.ts';
import { quote } from '../traceql/syntax.ts';
import { Limited } from './limited.tsx';
import { PRODUCER } from './otlp.ts';
import { loadTrace, nameOf, serviceOf, type Trace } from './outline.ts';
import { Attributes } from './span/attributes.tsx';
import { hexOf, loadSpans, type SentLink } from './whole.ts';

const HOUR = 36e5;
export const BACKLINKS_MAX = 50;
/** The tab lists the links of this many spans. */
const LINKING_SPANS_MAX = 50;

/** The traces that link to a trace or span. */
export interface Backlinks extends Incomplete {
  traces: MatchedTrace[];
  query: string;
}

/** Looks from an hour before the trace to a day after its start: a consumer may begin early, or lag. */
export function useBacklinks(trace: Trace, spanId?: string, isWanted = true): Loaded<Backlinks> {
  const toSpan = spanId ? ` && link:spanID = ${quote(spanId)}` : '';
  const query = `{ link:traceID = ${quote(trace.id)}${toSpan} }`;
  return useLoad(isWanted ? `${tenant.value}|${query}` : undefined, async signal => {
    const range = seconds({ from: Math.max(1e3, trace.startedAt - HOUR), to: trace.startedAt + 24 * HOUR });
    // One more than are shown, since the trace may link to itself.
    const parameters = { q: query, ...range, limit: BACKLINKS_MAX + 1, spss: 1 };
    const found = await json<SearchResponse>('api/search', parameters, { signal });
    const others = found.traces.filter(({ traceID }) => traceID.padStart(32, '0') !== trace.id);
    return { ...found, traces: others.slice(0, BACKLINKS_MAX), query };
  });
}

export function BacklinkList({ trace, backlinks }: { trace: Trace; backlinks: Backlinks }) {
  const range = { from: new Date(Math.max(0, trace.startedAt - HOUR)).toISOString(), to: 'now' };
  return (
    <>
      <Lacking of={backlinks} />
      <Limited items={backlinks.traces} limit={10}>
        {found => {
          const span = found.spanSets?.[0]?.spans[0]?.spanID.padStart(16, '0');
          const delay = Number(found.startTimeUnixNano) - trace.startedAt * 1e6;
          const address = href(`trace/${found.traceID.padStart(32, '0')}`, { span });
          return (
            <a key={found.traceID} class="trace-link" href={address}>
              <ServiceName name={found.rootServiceName ?? ''} plain />
              <span class="cut">{found.rootTraceName}</span>
              <small>
                {duration(Math.abs(delay))} {delay < 0 ? 'earlier' : 'later'}
              </small>
            </a>
          );
        }}
      </Limited>
      <a class="span-more" href={href('search', { q: backlinks.query, ...range })}>
        Search all traces since then
      </a>
    </>
  );
}

export function LinkList({ trace, links }: { trace: Trace; links: SentLink[] }) {
  return (
    <Limited items={links} limit={5}>
      {(link, at) => (
        <div key={at}>
          <LinkTarget
            traceId={hexOf(link.traceId ?? '')}
            spanId={hexOf(link.spanId ?? '')}
            isNamed={at < 5}
            linkedAt={trace.startedAt}
          />
          <Attributes scope="link" pairs={link.attributes ?? []} at={trace.startedAt} />
        </div>
      )}
    </Limited>
  );
}

/** A linked span. Naming it takes a request, and it may never have been stored; then its IDs are shown. */
function LinkTarget(props: { traceId: string; spanId: string; isNamed: boolean; linkedAt: number }) {
  const { traceId, spanId, isNamed, linkedAt } = props;
  const key = isNamed ? `${tenant.value}|${traceId}/${spanId}` : undefined;
  const { value: target } = useLoad(key, abort => loadTrace(traceId, abort, { below: spanId, limit: 1 }));
  const wait =
    target?.kind[0] === PRODUCER
      ? (linkedAt - target.startedAt) * 1e6 - (target.start[0] ?? 0) - (target.length[0] ?? 0)
      : 0;
  return (
    <a class="trace-link" href={href(`trace/${encodeURIComponent(traceId)}`, { span: spanId })}>
      {target?.count ? (
        <>
          <ServiceName name={serviceOf(target, 0)} plain />
          <span class="cut">{nameOf(target, 0)}</span>
        </>
      ) : (
        <span class="cut">Span {spanId}</span>
      )}
      <small>
        {wait > 0 && `sent ${duration(wait)} earlier, in `}trace {traceId.slice(0, 8)}
      </small>
    </a>
  );
}

export function LinksTab({ trace, backlinks }: { trace: Trace; backlinks: Loaded<Backlinks> }) {
  const own = useLoad(trace, async abort => {
    const ids = trace.linking.slice(0, LINKING_SPANS_MAX).map(at => trace.ids[at] ?? '');
    const details = ids.length > 0 ? await loadSpans(trace.id, ids, abort) : [];
    return details
      .flatMap(({ span }) => span.links ?? [])
      .filter(link => hexOf(link.traceId ?? '') !== trace.id);
  });
  const isCut = trace.linking.length > LINKING_SPANS_MAX;
  return (
    <div class="card-grid">
      <Card title="Links to" hint={isCut && `of the first ${LINKING_SPANS_MAX} spans that have any`}>
        {own.error && <Failure error={own.error} />}
        {own.loading && !own.value && <Skeleton />}
        {own.value?.length === 0 && <p class="faint">This trace links to no other.</p>}
        {own.value && <LinkList trace={trace} links={own.value} />}
      </Card>
      <Card title="Linked from" hint="up to a day later">
        {backlinks.error && <Failure error={backlinks.error} />}
        {backlinks.loading && !backlinks.value && <Skeleton />}
        {backlinks.value?.traces.length === 0 && <p class="faint">No trace links to this one.</p>}
        {backlinks.value && <BacklinkList trace={trace} backlinks={backlinks.value} />}
      </Card>
    </div>
  );
}
