// Draws a part of the graph. It is loaded on demand, with the libraries for layout and zoom.

import { useMemo } from 'preact/hooks';
import { serviceColour } from '../colours.ts';
import type { Health, ServiceEdge } from '../generated/api.ts';
import { distinguishingScope, serviceLabel } from '../scope.ts';
import { dark } from '../settings.ts';
import { Button, IconButton } from '../shell/components.tsx';
import { formatRate, percent } from '../time.ts';
import { describeTraffic, formatMillis } from './format.ts';
import {
  countHidden,
  edgeIdOf,
  errorRateOf,
  type Graph,
  type GraphNode,
  idOf,
  isFailing,
  KIND_LABELS,
  lagOf,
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
  placeLabels,
} from './layout.ts';
import { outlineOf } from './node-name.tsx';
import type { Subgraph } from './subgraph.ts';
import { useViewport } from './viewport.ts';

const TEXT_LEFT = 15;
const TEXT_WIDTH_MAX = NODE_WIDTH - TEXT_LEFT - 8;
/** What a node grows by if some have a line for their namespace and environment. */
const SCOPE_LINE_HEIGHT = 14;

interface Props {
  graph: Graph;
  subgraph: Subgraph;
  selected: GraphNode | undefined;
  onSelect: (node: GraphNode | undefined) => void;
}

export function MapCanvas({ graph, subgraph, selected, onSelect }: Props) {
  const nodeHeight = NODE_HEIGHT + (subgraph.nodes.some(scopeLine) ? SCOPE_LINE_HEIGHT : 0);
  const layout = useMemo(() => layOut(subgraph, nodeHeight), [subgraph, nodeHeight]);
  const { frame, content, zoomIn, zoomOut, fit, keys } = useViewport(layout);
  const near = selected && new Set([selected, ...neighboursOf(graph, selected)]);
  const requestsMax = Math.max(1, ...subgraph.edges.map(({ requests }) => requests));
  const isDimmed = ({ from, to }: ServiceEdge) =>
    !!selected && idOf(from) !== selected.id && idOf(to) !== selected.id;
  const labels = layout.edges
    .filter(({ edge }) => !isDimmed(edge))
    .map(placed => ({ ...placed, ...labelOf(graph, placed.edge) }))
    .sort((a, b) => Number(a.health === 'healthy') - Number(b.health === 'healthy'));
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
          {placeLabels(layout, labels).map(label => (
            <EdgeLabel key={`label ${edgeIdOf(label.edge)}`} {...label} seconds={graph.seconds} />
          ))}
          {layout.nodes.map(({ node, centre }) => (
            <NodeBox
              key={node.id}
              {...{ node, centre, onSelect }}
              height={nodeHeight}
              seconds={graph.seconds}
              hidden={countHidden(graph, node, subgraph.nodes)}
              isSelected={node === selected}
              isDimmed={near?.has(node) === false}
            />
          ))}
        </g>
      </svg>
      <div class="segmented map-zoom">
        <IconButton icon="minus" title="Zoom out (-)" aria-label="Zoom out" onClick={zoomOut} />
        <IconButton icon="plus" title="Zoom in (+)" aria-label="Zoom in" onClick={zoomIn} />
        <Button title="Fit the map into the window (0)" onClick={fit}>
          Fit
        </Button>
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

/** The mean of messages is the time of their processing, which would look like good news beside a lag. */
function labelOf(graph: Graph, edge: ServiceEdge): { lines: string[]; health: Health } {
  const lag = lagOf(graph, edge);
  const lines = [formatRate(edge.requests / graph.seconds)];
  if (lag !== undefined) lines.push(`lag ${formatMillis(lag)}`);
  else if (!edge.messaging || !graph.nodes.get(idOf(edge.to))?.lag) lines.push(formatMillis(edge.mean_ms));
  if (isFailing(edge))
    return { lines: [...lines, `${percent(errorRateOf(edge))} failed`], health: 'failing' };
  return { lines, health: lag === undefined ? 'healthy' : 'lagging' };
}

type EdgeLabelProps = PlacedEdge & { centre: Point; lines: string[]; health: Health; seconds: number };

function EdgeLabel({ edge, centre, lines, health, seconds }: EdgeLabelProps) {
  const height = lines.length * LABEL_LINE_HEIGHT;
  return (
    <g class={`map-label ${health}`} transform={`translate(${centre.x} ${centre.y - height / 2})`}>
      <title>{describeEdge(edge, seconds)}</title>
      <rect x={-LABEL_WIDTH / 2 + 4} width={LABEL_WIDTH - 8} height={height} rx="4" />
      {lines.map((line, at) => (
        <text key={line} y={(at + 1) * LABEL_LINE_HEIGHT - 3}>
          {line}
        </text>
      ))}
    </g>
  );
}

type TextSize = '--text-xs' | '--text-md';

const ruler = document.createElement('canvas').getContext('2d');

/** Whether a line of text fits into a node, in a font of the style sheet. */
function fits(text: string, weight: number, size: TextSize): boolean {
  if (!ruler) return true;
  const style = getComputedStyle(document.body);
  ruler.font = `${weight} ${style.getPropertyValue(size)} ${style.fontFamily}`;
  return ruler.measureText(text).width <= TEXT_WIDTH_MAX;
}

/** Long names often differ at their end, so the middle is left out. */
function shorten(name: string, weight: number, size: TextSize): string {
  const characters = [...name];
  let text = name;
  for (let kept = Math.min(characters.length, 30); kept > 3 && !fits(text, weight, size); kept--) {
    const tail = Math.floor(kept / 3);
    text = `${characters.slice(0, kept - tail - 1).join('')}…${characters.slice(-tail).join('')}`;
  }
  return text;
}

const scopeLine = (node: GraphNode) => Object.values(distinguishingScope(node)).filter(Boolean).join(' · ');

/** As much as fits into one line. */
function statusOf(node: GraphNode, seconds: number): string {
  const role = node.cause ? 'likely cause' : node.entry_requests > 0 && 'entry';
  const state = {
    failing: `${percent(errorRateOf(node))} failed`,
    lagging: node.lag ? `lag ${formatMillis(node.lag.after_ms)}` : 'lagging',
    slower: 'slower',
    healthy: formatMillis(node.mean_ms),
  }[node.health];
  const choices = [
    [role, formatRate(node.requests / seconds), state],
    [role, state],
  ];
  const lines = choices.map(parts => parts.filter(Boolean).join(' · '));
  return lines.find(line => fits(line, 400, '--text-xs')) ?? (role || state);
}

interface NodeBoxProps {
  node: GraphNode;
  centre: Point;
  height: number;
  seconds: number;
  /** How many neighbours are not shown. */
  hidden: number;
  isSelected: boolean;
  isDimmed: boolean;
  onSelect: (node: GraphNode) => void;
}

/** The outline is the button, so that its name need not repeat the figures that are drawn on top of it. */
function NodeBox({ node, centre, height, seconds, hidden, isSelected, isDimmed, onSelect }: NodeBoxProps) {
  const { kind, health } = node;
  const [name, scope] = [serviceLabel(node.name, node), scopeLine(node)];
  const shortName = useMemo(() => shorten(serviceLabel(node.name), 600, '--text-md'), [node.name]);
  const shortScope = useMemo(() => shorten(scope, 400, '--text-xs'), [scope]);
  const textHeight = NODE_HEIGHT + (scope ? SCOPE_LINE_HEIGHT : 0);
  // The lid of a database takes some room.
  const top = (height - textHeight) / 2 + (kind === 'database' ? 4 : 0);
  const traffic = describeTraffic(node, seconds);
  return (
    <g
      class={`map-node ${kind} ${health}${node.cause ? ' cause' : ''}${isDimmed ? ' dimmed' : ''}`}
      transform={`translate(${centre.x - NODE_WIDTH / 2} ${centre.y - height / 2})`}
    >
      <title>{`${name}: ${traffic}`}</title>
      {/* biome-ignore lint/a11y/useSemanticElements: SVG has no button element */}
      <path
        d={outlineOf(kind, NODE_WIDTH, height)}
        role="button"
        tabindex={0}
        aria-label={`${KIND_LABELS[kind]} ${name}${health === 'healthy' ? '' : `, ${health}`}`}
        aria-description={node.cause ? `likely cause, ${traffic}` : traffic}
        aria-pressed={isSelected}
        onClick={() => onSelect(node)}
        onKeyDown={event => {
          if (event.key !== 'Enter' && event.key !== ' ') return;
          event.preventDefault();
          onSelect(node);
        }}
      />
      {kind === 'service' && (
        <rect
          x="6"
          y="8"
          width="3"
          height={height - 16}
          rx="1.5"
          fill={serviceColour(node.name, dark.value)}
        />
      )}
      <text class="map-name" x={TEXT_LEFT} y={top + 18}>
        {shortName}
      </text>
      {scope && (
        <text class="map-scope" x={TEXT_LEFT} y={top + 18 + SCOPE_LINE_HEIGHT}>
          {shortScope}
        </text>
      )}
      <text class="map-status" x={TEXT_LEFT} y={top + textHeight - 10}>
        {statusOf(node, seconds)}
      </text>
      {hidden > 0 && (
        <g class="map-more" transform={`translate(${NODE_WIDTH - 20} -2)`}>
          <rect x="-20" y="-7" width="40" height="14" rx="7" />
          <text y="4">+{hidden}</text>
        </g>
      )}
    </g>
  );
}
