// Links from a trace to its services. The outline has only their names, so their scopes are read from spans.
import { useMemo } from 'preact/hooks';
import type { ScopeLabels } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { ServiceName } from '../shell/components.tsx';
import { serviceOf, type Trace } from './outline.ts';
import { hexOf, loadSpans, scopeOfSpan } from './whole.ts';

/** Their IDs must fit into an address. */
const SERVICES_MAX = 100;

export type ServiceScopes = Map<string, ScopeLabels>;

/** The environment and namespace of the first services of a trace by name, once they are known. */
export function useServiceScopes(trace: Trace, limit = SERVICES_MAX): ServiceScopes | undefined {
  const firstSpans = useMemo(() => {
    const ids = new Map<string, string>();
    for (let at = 0; at < trace.count && ids.size < limit; at++)
      if (!ids.has(serviceOf(trace, at))) ids.set(serviceOf(trace, at), trace.ids[at] ?? '');
    return ids;
  }, [trace, limit]);
  const ids = [...firstSpans.values()];
  return useLoad(ids.length > 0 ? `${trace.id} ${ids}` : undefined, async abort => {
    const details = await loadSpans(trace.id, ids, abort);
    const scopes: ServiceScopes = new Map();
    for (const [service, id] of firstSpans) {
      const detail = details.find(({ span }) => hexOf(span.spanId) === id);
      if (detail) scopes.set(service, scopeOfSpan(detail));
    }
    return scopes;
  }).value;
}

export function RootServiceLink({ trace }: { trace: Trace }) {
  const scope = useServiceScopes(trace, 1)?.get(serviceOf(trace, 0));
  return <ServiceName name={trace.services[trace.service[0] ?? 0] ?? ''} scope={scope} />;
}
