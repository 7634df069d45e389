// Places nodes so that calls go from left to right.
import dagre from '@dagrejs/dagre';
import type { ServiceEdge } from '../generated/api.ts';
import { edgeIdOf, type GraphNode, idOf, isFailing } from './graph.ts';
import type { Subgraph } from './subgraph.ts';

export const NODE_WIDTH = 156;
export const NODE_HEIGHT = 42;
const COLUMN_GAP = 92;
const ARROW_LENGTH = 7;
export const LABEL_WIDTH = 54;
export const LABEL_LINE_HEIGHT = 12;
/** Where on a curve a label may be, by preference. Edges that fan out have parted near their end. */
const LABEL_POSITIONS = [0.68, 0.5, 0.32];

export interface Point {
  x: number;
  y: number;
}

export interface PlacedEdge {
  edge: ServiceEdge;
  path: string;
  /** The centre of its label. */
  label: Point;
  /** Whether the label is clear of those of more important edges. */
  hasRoom: boolean;
}

export interface Layout {
  /** Negative if an edge passes above all nodes. */
  top: number;
  width: number;
  height: number;
  /** With their centres. */
  nodes: { node: GraphNode; centre: Point }[];
  edges: PlacedEdge[];
}

/** A curve that is level at each point. */
function pathThrough([first, ...others]: [Point, ...Point[]]): string {
  const curves = others.map(({ x, y }, at) => {
    const previous = others[at - 1] ?? first;
    const middle = (previous.x + x) / 2;
    return `C${middle} ${previous.y} ${middle} ${y} ${x} ${y}`;
  });
  return `M${first.x} ${first.y}${curves.join('')}`;
}

/** A point of the curve that `pathThrough` draws between two points, for `t` from 0 to 1. */
function pointOn(from: Point, to: Point, t: number): Point {
  const along = 1.5 * t * (1 - t) + t ** 3;
  const across = 3 * t ** 2 - 2 * t ** 3;
  return { x: from.x + (to.x - from.x) * along, y: from.y + (to.y - from.y) * across };
}

/** Hands out places for labels, first come, first served. */
function labelPlacer() {
  const taken: (Point & { height: number })[] = [];
  return (candidates: Point[], height: number) => {
    const label = candidates.find(({ x, y }) =>
      taken.every(
        other => Math.abs(other.x - x) >= LABEL_WIDTH || Math.abs(other.y - y) >= (other.height + height) / 2,
      ),
    );
    if (label) taken.push({ ...label, height });
    return label;
  };
}

export function layOut({ nodes, edges }: Subgraph): Layout {
  const graph = new dagre.graphlib.Graph();
  graph.setGraph({ rankdir: 'LR', nodesep: 14, edgesep: 16, ranksep: COLUMN_GAP });
  // Numbers, because the library gives some characters in keys a meaning.
  const keys = new Map(nodes.map(({ id }, at) => [id, String(at)]));
  const endsOf = ({ from, to }: ServiceEdge) => ({
    v: keys.get(idOf(from)) ?? '',
    w: keys.get(idOf(to)) ?? '',
  });
  for (const key of keys.values()) graph.setNode(key, { width: NODE_WIDTH, height: NODE_HEIGHT });
  // In a fixed order, so that nodes stay in place when only the figures change.
  for (const edge of edges.toSorted((a, b) => (edgeIdOf(a) < edgeIdOf(b) ? -1 : 1))) {
    graph.setEdge(endsOf(edge), {});
  }
  dagre.layout(graph);
  const { width = 0, height: nodesHeight = 0 } = graph.graph();
  const bends: Point[] = graph.edges().flatMap(ends => graph.edge(ends).points);
  const top = Math.min(0, ...bends.map(({ y }) => y));
  const bottom = Math.max(nodesHeight, ...bends.map(({ y }) => y));
  const placeLabel = labelPlacer();
  return {
    top,
    width,
    height: bottom - top,
    nodes: nodes.map((node, at) => ({ node, centre: graph.node(String(at)) })),
    edges: edges.map(edge => {
      const ends = endsOf(edge);
      const [from, to]: [Point, Point] = [graph.node(ends.v), graph.node(ends.w)];
      const { points }: { points: Point[] } = graph.edge(ends);
      const direction = to.x > from.x ? 1 : -1;
      const shifted = ({ x, y }: Point, by: number) => ({ x: x + direction * by, y });
      // Of the points between the ends, every second one is in a column of nodes, which the edge passes level.
      const passes = points
        .slice(1, -1)
        .flatMap((point, at) =>
          at % 2 ? [shifted(point, -NODE_WIDTH / 2), shifted(point, NODE_WIDTH / 2)] : [],
        );
      const [start, end] = [shifted(from, NODE_WIDTH / 2), shifted(to, -NODE_WIDTH / 2 - ARROW_LENGTH)];
      // On a level part if there is one, where fewer edges cross.
      const [left = start, right = end] = passes;
      const fansIn = (graph.inEdges(ends.w)?.length ?? 0) > (graph.outEdges(ends.v)?.length ?? 0);
      const positions = left.y === right.y ? [0.5] : LABEL_POSITIONS;
      const candidates = positions.map(t => pointOn(left, right, fansIn ? 1 - t : t));
      const label = placeLabel(candidates, LABEL_LINE_HEIGHT * (isFailing(edge) ? 3 : 2) + 2);
      return {
        edge,
        path: pathThrough([start, ...passes, end, shifted(end, ARROW_LENGTH - 1)]),
        label: label ?? pointOn(left, right, 0.5),
        hasRoom: label !== undefined,
      };
    }),
  };
}
