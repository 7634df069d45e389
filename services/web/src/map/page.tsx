// The map: who calls whom, how often, how long it takes and how much of it fails.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { diagnoseQuickly } from '../diagnose/diagnosis.ts';
import type { CauseReport, ServiceGraphQuery } from '../generated/api.ts';
import { causeSource } from '../home/causes.ts';
import { loadRecentIncidents } from '../incidents/recent.tsx';
import { useLoad, useRange } from '../load.ts';
import { change, go, href, place } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { Card, PageHeader, SkeletonCard } from '../shell/components.tsx';
import { lazy } from '../shell/lazy.tsx';
import { EmptyCard, EstimateNotice, Failure, Lacking } from '../shell/notices.tsx';
import { countOf, exactCount, type Span } from '../time.ts';
import { CallTable } from './call-table.tsx';
import { NodeDetails } from './details.tsx';
import { NodeFinder } from './finder.tsx';
import {
  chooseNode,
  countHidden,
  countNodes,
  countUnhealthy,
  focusQuery,
  type Graph,
  type GraphNode,
  KIND_LABELS,
  KINDS,
  lagOf,
  loadGraph,
  nameOf,
  needsAttention,
  nodesNamed,
  parseKind,
  withCauses,
} from './graph.ts';
import { KindIcon } from './node-name.tsx';
import { type Subgraph, selectSubgraph } from './subgraph.ts';
import { UnhealthyNodes } from './unhealthy.tsx';

const MapCanvas = lazy(async () => (await import('./canvas.tsx')).MapCanvas);

const EXPANSIONS_MAX = 40;
const CAUSES_MAX = 40;

export function MapPage() {
  const range = useRange();
  const incidents = useLoad(range, signal => loadRecentIncidents(range, signal));
  const [services, setServices] = useState<number>();
  const source = useMemo(() => causeSource(range, incidents, services), [range, incidents, services]);
  // The map does not wait for the diagnosis.
  const diagnosis = useLoad(source === 'diagnosis' ? range : undefined, signal =>
    diagnoseQuickly(range, signal),
  );
  const causes = Array.isArray(source) ? source : diagnosis.value?.causes;
  const { value: graph, error, loading } = useExcerpt(range, causes ?? []);
  useEffect(() => setServices(graph && countNodes(graph, ['service'])), [graph]);
  const diagnosed = useMemo(
    () => (graph && causes?.length ? withCauses(graph, causes) : graph),
    [graph, causes],
  );
  const { query } = place.value;
  return (
    <div class="page">
      <PageHeader title="Map" subtitle={graph && describeSize(graph)}>
        {(query.has('service') || query.has('expanded')) && (
          <a class="button" href={href('map')}>
            Back to the overview
          </a>
        )}
        {graph && graph.nodes.size > 0 && (
          <NodeFinder
            graph={graph}
            range={range}
            onPick={node => go('map', { ...focusQuery(node), node: node.id })}
          />
        )}
      </PageHeader>
      {error && <Failure error={error} />}
      <Lacking of={graph} />
      {graph && diagnosis.error && (
        <output class="notice wrap">Likely causes are not marked: {diagnosis.error.message}</output>
      )}
      <Lacking of={diagnosis.value} />
      <EstimateNotice when={graph?.estimated} />
      {!error && !graph && <SkeletonCard height={420} />}
      {graph?.nodes.size === 0 && (
        <EmptyCard title="No services in this time range">
          <p class="faint">{graph.suggestion}</p>
        </EmptyCard>
      )}
      {diagnosed && diagnosed.nodes.size > 0 && <Explorer graph={diagnosed} isLoading={loading} />}
    </div>
  );
}

/** Loads what the address shows of the graph. A small graph comes whole, and is only loaded once. */
function useExcerpt(range: Span, causes: CauseReport[]) {
  const { query } = place.value;
  const [focus, selected] = [query.get('service'), query.get('node')];
  const wanted: ServiceGraphQuery = {
    overview: true,
    include: causes
      .filter(({ ended }) => !ended)
      .map(({ service }) => service)
      .slice(0, CAUSES_MAX),
    expand: [...(focus ? [focus, focus] : []), ...parseExpanded(query.get('expanded')).map(nameOf)],
    ...(selected && { select: nameOf(selected) }),
  };
  const last = useRef<{ range: Span; key: string; isWhole: boolean } | undefined>(undefined);
  const isKept = last.current?.isWhole && last.current.range === range;
  const key = (isKept && last.current?.key) || JSON.stringify([range, wanted]);
  return useLoad(key, async signal => {
    const graph = await loadGraph(wanted, range, signal);
    last.current = { range, key, isWhole: !graph.totals };
    return graph;
  });
}

function describeSize(graph: Graph): string {
  return KINDS.map(kind => [countNodes(graph, [kind]), kind] as const)
    .filter(([count]) => count > 0)
    .map(([count, kind]) => countOf(count, KIND_LABELS[kind].toLowerCase()))
    .join(' · ');
}

function parseExpanded(text: string | null): string[] {
  try {
    const ids: unknown = JSON.parse(text ?? '[]');
    return Array.isArray(ids) ? ids.slice(-EXPANSIONS_MAX).map(String) : [];
  } catch {
    return [];
  }
}

function Explorer({ graph, isLoading }: { graph: Graph; isLoading: boolean }) {
  const { query } = place.value;
  const focusName = query.get('service');
  const focusKind = parseKind(query.get('kind'));
  const focus = focusName ? chooseNode(nodesNamed(graph, focusName, focusKind), query.get('of')) : undefined;
  const expanded = parseExpanded(query.get('expanded'));
  const subgraph = useMemo(
    () => selectSubgraph(graph, focus, expanded),
    [graph, focus, query.get('expanded')],
  );
  const selected = subgraph.nodes.find(({ id }) => id === query.get('node'));
  const expand = ({ id }: GraphNode) =>
    change({ node: id, expanded: JSON.stringify([...expanded, id].slice(-EXPANSIONS_MAX)), view: undefined });
  const select = (node: GraphNode | undefined) => {
    if (node && countHidden(graph, node, subgraph.nodes) > 0) expand(node);
    else change({ node: node?.id }, true);
  };
  return (
    <>
      {focusName && !focus && !isLoading && (
        <output class="notice wrap">“{focusName}” has no spans or calls in this time range.</output>
      )}
      <section class="card map" aria-label="Service map">
        <div class="map-main">
          <Summary graph={graph} subgraph={subgraph} focus={focus} />
          <MapCanvas graph={graph} subgraph={subgraph} selected={selected} onSelect={select} />
          <Legend />
        </div>
        {selected && (
          <NodeDetails
            node={selected}
            seconds={graph.seconds}
            hiddenNeighbours={countHidden(graph, selected, subgraph.nodes)}
            onExpand={() => expand(selected)}
            onClose={() => select(undefined)}
          />
        )}
      </section>
      <UnhealthyNodes graph={graph} />
      {subgraph.edges.length > 0 && (
        <Card title="Calls on the map" flush>
          <CallTable
            edges={subgraph.edges}
            seconds={graph.seconds}
            ends={{ from: 'From', to: 'To' }}
            lagOf={edge => lagOf(graph, edge)}
          />
        </Card>
      )}
    </>
  );
}

/** Says what the map leaves out. */
function Summary({
  graph,
  subgraph,
  focus,
}: {
  graph: Graph;
  subgraph: Subgraph;
  focus: GraphNode | undefined;
}) {
  const hidden = countNodes(graph) - subgraph.nodes.length;
  if (hidden === 0 && subgraph.hiddenEdges === 0) return null;
  const hiddenUnhealthy = countUnhealthy(graph) - subgraph.nodes.filter(needsAttention).length;
  return (
    <output class="map-summary">
      {hidden > 0 && (
        <>
          <b>
            {focus
              ? `${serviceLabel(focus.name, focus)} and its neighbours.`
              : 'Entry points and what is unhealthy.'}
          </b>{' '}
          {exactCount(hidden)} of {exactCount(countNodes(graph))} nodes are hidden
          {hiddenUnhealthy > 0 && `, ${exactCount(hiddenUnhealthy)} of them unhealthy`}. Click a node to add
          its neighbours.{' '}
        </>
      )}
      {subgraph.hiddenEdges > 0 && `Not drawn: ${countOf(subgraph.hiddenEdges, 'minor call')}.`}
    </output>
  );
}

function Legend() {
  return (
    <ul class="map-legend">
      {KINDS.map(kind => (
        <li key={kind}>
          <KindIcon kind={kind} /> {KIND_LABELS[kind]}
        </li>
      ))}
      <li class="map-cause-key">Likely cause</li>
      <li class="bad">Failing</li>
      <li class="warn">Slower or lagging</li>
      <li>Latencies are means. A lag is the p90 of recent waits</li>
    </ul>
  );
}
