// The selected node, beside the map.

import { causeKey, sentence } from '../diagnose/diagnosis.ts';
import { href } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { Button, IconButton, Stat } from '../shell/components.tsx';
import { formatRate, percent } from '../time.ts';
import { CallTable } from './call-table.tsx';
import { formatMillis } from './format.ts';
import { errorRateOf, focusQuery, type GraphNode, isFailing, KIND_LABELS, nodeHref } from './graph.ts';
import { HealthBadge } from './node-name.tsx';
import { NEIGHBOURS_PER_EXPANSION } from './subgraph.ts';

interface Props {
  node: GraphNode;
  seconds: number;
  hiddenNeighbours: number;
  onExpand: () => void;
  onClose: () => void;
}

export function NodeDetails({ node, seconds, hiddenNeighbours, onExpand, onClose }: Props) {
  const { id, kind, name, incoming, outgoing } = node;
  const [callers, dependencies] = kind === 'queue' ? ['Producers', 'Consumers'] : ['Callers', 'Dependencies'];
  return (
    <aside class="map-details" aria-label="Selected node">
      <header>
        <div>
          <small>{KIND_LABELS[kind]}</small> <HealthBadge node={node} />
          <h2 class="wrap">{serviceLabel(name, node)}</h2>
        </div>
        <IconButton icon="close" class="icon" aria-label="Close" onClick={onClose} />
      </header>
      {node.cause && (
        <p class="wrap">
          {sentence(node.cause.summary)}{' '}
          <a href={href('diagnose', { cause: causeKey(node.cause) })}>Evidence</a>
        </p>
      )}
      <div class="stats">
        <Stat label="Rate" value={formatRate(node.requests / seconds)} />
        <Stat label="Errors" value={percent(errorRateOf(node))} tone={isFailing(node) ? 'bad' : 'neutral'} />
        <Stat label="Mean latency" value={formatMillis(node.mean_ms)} />
      </div>
      <div class="toolbar">
        <a class="button primary" href={nodeHref(node)}>
          Open page
        </a>
        <a class="button" href={href('map', { ...focusQuery(node), node: id })}>
          Focus
        </a>
        {hiddenNeighbours > 0 && (
          <Button onClick={onExpand}>
            {hiddenNeighbours > NEIGHBOURS_PER_EXPANSION
              ? `Show ${NEIGHBOURS_PER_EXPANSION} of ${hiddenNeighbours} more`
              : `Show ${hiddenNeighbours} more`}
          </Button>
        )}
      </div>
      {incoming.length > 0 && (
        <CallTable key={`to ${id}`} edges={incoming} seconds={seconds} ends={{ from: callers }} />
      )}
      {outgoing.length > 0 && (
        <CallTable key={`from ${id}`} edges={outgoing} seconds={seconds} ends={{ to: dependencies }} />
      )}
    </aside>
  );
}
