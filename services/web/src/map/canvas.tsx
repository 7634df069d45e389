// Draws a part of the graph. It is loaded on demand, with the libraries for layout and zoom.

import { useMemo } from 'preact/hooks';
import { serviceColour } from '../colours.ts';
import type { ServiceEdge } from '../generated/api.ts';
import { serviceLabel } from '../scope.ts';
import { dark } from '../settings.ts';
import { Icon } from '../shell/icon.tsx';
import { percent } from '../time.ts';
import { describeTraffic, formatMillis, formatRate } from './format.ts';
import {
  edgeIdOf,
  errorRateOf,
  type Graph,
  type GraphNode,
  idOf,
  isFailing,
  KIND_LABELS,
  neighboursOf,
} from './graph.ts';
import {
  LABEL_LINE_HEIGHT,
  LABEL_WIDTH,
  layOut,
  NODE_HEIGHT,
  NODE_WIDTH,
  type PlacedEdge,
  type Point,
} from './layout.ts';
import { outlineOf } from './node-name.tsx';
import type { Subgraph } from './subgraph.ts';
import { useViewport } from './viewport.ts';

const TEXT_LEFT = 15;
const TEXT_WIDTH_MAX = NODE_WIDTH - TEXT_LEFT - 8;

interface Props {
  graph: Graph;
  subgraph: Subgraph;
  selected: GraphNode | undefined;
  onSelect: (node: GraphNode | undefined) => void;
}

export function MapCanvas({ graph, subgraph, selected, onSelect }: Props) {
  const layout = useMemo(() => layOut(subgraph), [subgraph]);
  const { frame, content, zoomIn, zoomOut, fit, keys } = useViewport(layout);
  const shown = new Set(subgraph.nodes);
  const near = selected && new Set([selected, ...neighboursOf(graph, selected)]);
  const requestsMax = Math.max(1, ...subgraph.edges.map(({ requests }) => requests));
  const isDimmed = ({ from, to }: ServiceEdge) =>
    !!selected && idOf(from) !== selected.id && idOf(to) !== selected.id;
  const onKeyDown = (event: KeyboardEvent) => {
    const action = event.key === 'Escape' ? () => onSelect(undefined) : keys[event.key];
    if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  };
  return (
    <div class="map-canvas">
      <svg
        ref={frame}
        role="application"
        aria-label="Service map. The arrow keys move it, plus and minus zoom, and zero fits it."
        tabindex={0}
        onKeyDown={onKeyDown}
        onClick={event => event.target === event.currentTarget && onSelect(undefined)}
      >
        <defs>
          {['healthy', 'failing'].map(health => (
            <marker
              key={health}
              id={`map-arrow-${health}`}
              class={health}
              markerUnits="userSpaceOnUse"
              markerWidth="8"
              markerHeight="8"
              refX="7"
              refY="4"
              orient="auto"
            >
              <path d="M0 0L8 4L0 8z" />
            </marker>
          ))}
        </defs>
        <g ref={content}>
          {layout.edges.toReversed().map(placed => (
            <EdgeLine
              key={edgeIdOf(placed.edge)}
              {...placed}
              seconds={graph.seconds}
              weight={Math.sqrt(placed.edge.requests / requestsMax)}
              isDimmed={isDimmed(placed.edge)}
            />
          ))}
          {layout.edges
            .filter(({ edge, hasRoom }) => !isDimmed(edge) && (hasRoom || selected))
            .map(placed => (
              <EdgeLabel key={`label ${edgeIdOf(placed.edge)}`} {...placed} seconds={graph.seconds} />
            ))}
          {layout.nodes.map(({ node, centre }) => (
            <NodeBox
              key={node.id}
              {...{ node, centre, onSelect }}
              seconds={graph.seconds}
              hidden={neighboursOf(graph, node).filter(neighbour => !shown.has(neighbour)).length}
              isSelected={node === selected}
              isDimmed={near?.has(node) === false}
            />
          ))}
        </g>
      </svg>
      <div class="segmented map-zoom">
        <button type="button" title="Zoom out (-)" aria-label="Zoom out" onClick={zoomOut}>
          <Icon name="minus" />
        </button>
        <button type="button" title="Zoom in (+)" aria-label="Zoom in" onClick={zoomIn}>
          <Icon name="plus" />
        </button>
        <button type="button" title="Fit the map into the window (0)" onClick={fit}>
          Fit
        </button>
      </div>
    </div>
  );
}

const describeEdge = (edge: ServiceEdge, seconds: number) =>
  `${serviceLabel(edge.from.name, edge.from)} → ${serviceLabel(edge.to.name, edge.to)}: ${describeTraffic(edge, seconds)}`;

type EdgeLineProps = PlacedEdge & { seconds: number; weight: number; isDimmed: boolean };

function EdgeLine({ edge, path, seconds, weight, isDimmed }: EdgeLineProps) {
  const health = isFailing(edge) ? 'failing' : 'healthy';
  return (
    <g class={`map-edge ${health}${edge.messaging ? ' messaging' : ''}${isDimmed ? ' dimmed' : ''}`}>
      <title>{describeEdge(edge, seconds)}</title>
      <path d={path} stroke-width={1 + 1.8 * weight} marker-end={`url(#map-arrow-${health})`} />
    </g>
  );
}

function EdgeLabel({ edge, label, seconds }: PlacedEdge & { seconds: number }) {
  const lines = [formatRate(edge.requests / seconds), formatMillis(edge.mean_ms)];
  if (isFailing(edge)) lines.push(`${percent(errorRateOf(edge))} failed`);
  const height = lines.length * LABEL_LINE_HEIGHT;
  return (
    <g
      class={isFailing(edge) ? 'map-label failing' : 'map-label'}
      transform={`translate(${label.x} ${label.y - height / 2})`}
    >
      <title>{describeEdge(edge, seconds)}</title>
      <rect x={-LABEL_WIDTH / 2 + 4} width={LABEL_WIDTH - 8} height={height} rx="4" />
      {lines.map((line, at) => (
        <text key={line} y={(at + 1) * LABEL_LINE_HEIGHT - 2}>
          {line}
        </text>
      ))}
    </g>
  );
}

const ruler = document.createElement('canvas').getContext('2d');

/** Whether a line of text fits into a node, in a font of the style sheet. */
function fits(text: string, weight: number, size: '--text-xs' | '--text-md'): boolean {
  if (!ruler) return true;
  const style = getComputedStyle(document.body);
  ruler.font = `${weight} ${style.getPropertyValue(size)} ${style.fontFamily}`;
  return ruler.measureText(text).width <= TEXT_WIDTH_MAX;
}

/** Long names often differ at their end, so the middle is left out. */
function shorten(name: string): string {
  const characters = [...name];
  let text = name;
  for (let kept = Math.min(characters.length, 30); kept > 3 && !fits(text, 600, '--text-md'); kept--) {
    const tail = Math.floor(kept / 3);
    text = `${characters.slice(0, kept - tail - 1).join('')}…${characters.slice(-tail).join('')}`;
  }
  return text;
}

function statusOf(node: GraphNode, seconds: number): string {
  const entry = node.entry_requests > 0 ? 'entry · ' : '';
  const state = {
    failing: `${percent(errorRateOf(node))} failed`,
    lagging: 'lagging',
    slower: 'slower',
    healthy: formatMillis(node.mean_ms),
  }[node.health];
  const full = `${entry}${formatRate(node.requests / seconds)} · ${state}`;
  return fits(full, 400, '--text-xs') ? full : entry + state;
}

interface NodeBoxProps {
  node: GraphNode;
  centre: Point;
  seconds: number;
  /** How many neighbours are not shown. */
  hidden: number;
  isSelected: boolean;
  isDimmed: boolean;
  onSelect: (node: GraphNode) => void;
}

function NodeBox({ node, centre, seconds, hidden, isSelected, isDimmed, onSelect }: NodeBoxProps) {
  const { kind, health } = node;
  const name = serviceLabel(node.name, node);
  const qualified = serviceLabel(node.name, { ...node, environment: '' });
  const label = useMemo(() => shorten(qualified), [qualified]);
  return (
    // biome-ignore lint/a11y/useSemanticElements: SVG has no button element
    <g
      class={`map-node ${kind} ${health}${node.cause ? ' cause' : ''}${isDimmed ? ' dimmed' : ''}`}
      transform={`translate(${centre.x - NODE_WIDTH / 2} ${centre.y - NODE_HEIGHT / 2})`}
      role="button"
      tabindex={0}
      aria-label={`${KIND_LABELS[kind]} ${name}${health === 'healthy' ? '' : `, ${health}`}`}
      aria-description={node.cause && 'likely cause'}
      aria-pressed={isSelected}
      onClick={() => onSelect(node)}
      onKeyDown={event => {
        if (event.key !== 'Enter' && event.key !== ' ') return;
        event.preventDefault();
        onSelect(node);
      }}
    >
      <title>{`${name}: ${describeTraffic(node, seconds)}`}</title>
      <path d={outlineOf(kind, NODE_WIDTH, NODE_HEIGHT)} />
      {kind === 'service' && (
        <rect
          x="6"
          y="8"
          width="3"
          height={NODE_HEIGHT - 16}
          rx="1.5"
          fill={serviceColour(node.name, dark.value)}
        />
      )}
      <text class="map-name" x={TEXT_LEFT} y={kind === 'database' ? 22 : 18}>
        {label}
      </text>
      <text class="map-status" x={TEXT_LEFT} y={kind === 'database' ? 36 : 33}>
        {statusOf(node, seconds)}
      </text>
      {name !== qualified && (
        <text class="map-environment" x={TEXT_LEFT} y={NODE_HEIGHT + 4}>
          {shorten(node.environment ?? '')}
        </text>
      )}
      {node.cause && (
        <text class="map-cause" x="4" y="-7">
          likely cause
        </text>
      )}
      {hidden > 0 && (
        <g class="map-more" transform={`translate(${NODE_WIDTH - 16} 0)`}>
          <rect x="-20" y="-7" width="40" height="14" rx="7" />
          <text y="4">+{hidden}</text>
        </g>
      )}
    </g>
  );
}
