// What a name stands for: a service, or a database, queue or host that is known from the spans of its callers.
import type { NodeKind, NodeRef } from '../map/graph.ts';
import { loadGraph } from '../map/load.ts';
import { exactCount, queryInstant } from '../search/metrics.ts';
import type { Span } from '../time.ts';
import { allOf, consumerFilter, equals, ofServices, requestFilter, SERVICE_FIELD } from './filters.ts';

export interface Subject extends NodeRef {
  /** Selects the spans that its rate, errors and latency are computed from. */
  filter: string;
  /** What those spans are, in the plural. */
  unit: 'requests' | 'spans' | 'calls' | 'messages sent' | 'messages consumed';
  /** The range in which it was found. */
  range: Span;
}

/** Such as "1 message sent". */
export const countInUnit = (count: number, unit: Subject['unit']) =>
  `${exactCount(count)} ${Math.round(count) === 1 ? unit.replace(/s\b/, '') : unit}`;

type Candidate = Pick<Subject, 'kind' | 'filter' | 'unit'>;

async function* candidatesOf(
  name: string,
  kind: NodeKind | undefined,
  range: Span,
  signal: AbortSignal,
): AsyncGenerator<Candidate> {
  const allows = (wanted: NodeKind) => kind === undefined || kind === wanted;
  if (allows('service')) {
    yield { kind: 'service', filter: requestFilter({ kind: 'service', name }), unit: 'requests' };
    yield { kind: 'service', filter: equals(SERVICE_FIELD, name), unit: 'spans' };
  }
  if (allows('database') || allows('host')) {
    const { nodes } = await loadGraph(range, signal, name);
    for (const node of nodes.values()) {
      if (node.name !== name || !allows(node.kind) || node.kind === 'service' || node.kind === 'queue')
        continue;
      const callers = ofServices(node.incoming.map(({ from }) => from.name));
      yield { kind: node.kind, filter: allOf(callers, requestFilter(node)), unit: 'calls' };
    }
  }
  // The span metrics do not name a queue if all of its messages are consumed in the trace that sent them.
  if (allows('queue')) {
    yield { kind: 'queue', filter: requestFilter({ kind: 'queue', name }), unit: 'messages sent' };
    yield { kind: 'queue', filter: consumerFilter(name), unit: 'messages consumed' };
  }
}

/** Without a kind, a service comes before other things of its name. Null if no span in the range knows the name. */
export async function findSubject(
  name: string,
  kind: NodeKind | undefined,
  range: Span,
  signal: AbortSignal,
): Promise<Subject | null> {
  for await (const candidate of candidatesOf(name, kind, range, signal)) {
    const { series } = await queryInstant(`{ ${candidate.filter} } | count_over_time()`, range, signal);
    if (series.some(({ value }) => Number(value) > 0)) return { ...candidate, name, range };
  }
  return null;
}
