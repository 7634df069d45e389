// Calls with their rate, errors and latency; failing ones first.

import type { ServiceEdge } from '../generated/api.ts';
import { useRange } from '../load.ts';
import { environment, figureHref } from '../route.ts';
import { ErrorRate } from '../service/error-rate.tsx';
import { useRowLimit } from '../service/table.tsx';
import { Badge } from '../shell/components.tsx';
import { exactCount, formatRate } from '../time.ts';
import { innermostCalls } from '../traceql/syntax.ts';
import { formatMillis } from './format.ts';
import { compareEdges, edgeIdOf, isFailing } from './graph.ts';
import { NodeName } from './node-name.tsx';

interface Props {
  edges: ServiceEdge[];
  seconds: number;
  /** The ends that get a column, with its heading. */
  ends: { from?: string; to?: string };
  /** Adds a column. */
  hasP99?: boolean;
  /** How long the messages of an edge wait, if that has risen. */
  lagOf?: (edge: ServiceEdge) => number | undefined;
}

/** Finds one span of each call, however many layers of spans describe it. */
function queryOf({ from, to, filter }: ServiceEdge): string {
  if (to.kind === 'database') return innermostCalls(filter);
  if (from.kind !== 'service' || to.kind !== 'service') return `{ ${filter} }`;
  // If the server answers an outer layer, as with MCP, the request that carried the call is its sibling.
  return `{ ${filter} } | { kind != client || status = error } || ({ kind = server } !~ { true })`;
}

function LagBadge({ ms }: { ms: number | undefined }) {
  if (ms === undefined) return null;
  return (
    <>
      {' '}
      <Badge tone="warn">lag {formatMillis(ms)}</Badge>
    </>
  );
}

export function CallTable({ edges, seconds, ends, hasP99, lagOf }: Props) {
  const [rows, more] = useRowLimit(edges.toSorted(compareEdges));
  const range = useRange();
  // Calls are counted in whole minutes, and may leave the chosen namespace.
  const [start, end] = [Math.floor(range.from / 6e4) * 60, Math.ceil(range.to / 6e4) * 60];
  const counted = { environment: environment.value, start, end };
  // On a phone, two names leave room for only one figure.
  const minor = ends.from && ends.to ? 'number wide' : 'number';
  return (
    <>
      <table class="service-table">
        <thead>
          <tr>
            {ends.from && <th>{ends.from}</th>}
            {ends.to && <th>{ends.to}</th>}
            <th class={minor}>Rate</th>
            <th class="number">Errors</th>
            <th class={minor}>Mean</th>
            {hasP99 && <th class="number wide">p99</th>}
          </tr>
        </thead>
        <tbody>
          {rows.map(edge => (
            <tr key={edgeIdOf(edge)}>
              {ends.from && (
                <td>
                  <NodeName node={edge.from} />
                </td>
              )}
              {ends.to && (
                <td>
                  <NodeName node={edge.to} />
                  <LagBadge ms={lagOf?.(edge)} />
                </td>
              )}
              <td class={minor}>
                <a
                  href={figureHref({ ...counted, q: queryOf(edge) })}
                  title={`${exactCount(edge.requests)} calls. Show their traces`}
                >
                  {formatRate(edge.requests / seconds)}
                </a>
              </td>
              <td class="number">
                <ErrorRate of={edge} isFailing={isFailing(edge)} />
              </td>
              <td class={minor}>{formatMillis(edge.mean_ms)}</td>
              {hasP99 && <td class="number wide">{formatMillis(edge.percentiles?.p99_ms)}</td>}
            </tr>
          ))}
        </tbody>
      </table>
      {more}
    </>
  );
}
