// Places nodes so that calls go from left to right.
import dagre from '@dagrejs/dagre';
import type { ServiceEdge } from '../generated/api.ts';
import { edgeIdOf, type GraphNode, idOf } from './graph.ts';
import type { Subgraph } from './subgraph.ts';

export const NODE_WIDTH = 176;
export const NODE_HEIGHT = 42;
const COLUMN_GAP = 104;
const ARROW_LENGTH = 7;
export const LABEL_WIDTH = 62;
export const LABEL_LINE_HEIGHT = 13;
/** Where on a curve a label may be, by preference. Edges that fan out have parted near their end. */
const LABEL_POSITIONS = [0.68, 0.5, 0.32];

export interface Point {
  x: number;
  y: number;
}

export interface PlacedEdge {
  edge: ServiceEdge;
  path: string;
  /** Where the centre of its label may be, by preference. */
  labelPoints: Point[];
}

export interface Layout {
  /** Negative if an edge passes above all nodes. */
  top: number;
  width: number;
  height: number;
  nodeHeight: number;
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

/** Places labels, the first ones first, clear of nodes and of each other. Those without room are left out. */
export function placeLabels<T extends PlacedEdge & { lines: string[] }>(layout: Layout, labels: T[]) {
  const taken = layout.nodes.map(({ centre }) => ({
    ...centre,
    width: NODE_WIDTH,
    height: layout.nodeHeight,
  }));
  return labels.flatMap(label => {
    const height = LABEL_LINE_HEIGHT * label.lines.length + 2;
    const centre = label.labelPoints.find(({ x, y }) =>
      taken.every(
        other =>
          Math.abs(other.x - x) >= (other.width + LABEL_WIDTH) / 2 ||
          Math.abs(other.y - y) >= (other.height + height) / 2,
      ),
    );
    if (!centre) return [];
    taken.push({ ...centre, width: LABEL_WIDTH, height });
    return [{ ...label, centre }];
  });
}

export function layOut({ nodes, edges }: Subgraph, nodeHeight = NODE_HEIGHT): Layout {
  const graph = new dagre.graphlib.Graph();
  graph.setGraph({ rankdir: 'LR', nodesep: 14, edgesep: 16, ranksep: COLUMN_GAP });
  // Numbers, because the library gives some characters in keys a meaning.
  const keys = new Map(nodes.map(({ id }, at) => [id, String(at)]));
  const endsOf = ({ from, to }: ServiceEdge) => ({
    v: keys.get(idOf(from)) ?? '',
    w: keys.get(idOf(to)) ?? '',
  });
  for (const key of keys.values()) graph.setNode(key, { width: NODE_WIDTH, height: nodeHeight });
  // In a fixed order, so that nodes stay in place when only the figures change.
  for (const edge of edges.toSorted((a, b) => (edgeIdOf(a) < edgeIdOf(b) ? -1 : 1))) {
    graph.setEdge(endsOf(edge), {});
  }
  dagre.layout(graph);
  const { width = 0, height: nodesHeight = 0 } = graph.graph();
  const bends: Point[] = graph.edges().flatMap(ends => graph.edge(ends).points);
  const top = Math.min(0, ...bends.map(({ y }) => y));
  const bottom = Math.max(nodesHeight, ...bends.map(({ y }) => y));
  return {
    top,
    width,
    height: bottom - top,
    nodeHeight,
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
      const fansIn = (graph.inEdges(ends.w)?.length ?? 0) > (graph.outEdges(ends.v)?.length ?? 0);
      const pointsBetween = (left: Point, right: Point) =>
        (left.y === right.y ? [0.5] : LABEL_POSITIONS).map(t => pointOn(left, right, fansIn ? 1 - t : t));
      // On a level part if there is one, where fewer edges cross.
      const [first, ...later] = [...passes, end].map((point, at) =>
        pointsBetween(passes[at - 1] ?? start, point),
      );
      return {
        edge,
        path: pathThrough([start, ...passes, end, shifted(end, ARROW_LENGTH - 1)]),
        labelPoints: [...later.flat(), ...(first ?? [])],
      };
    }),
  };
}
