import './browser.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServiceEdge, ServiceNode, ServiceNodeId } from '../src/generated/api.ts';
import { buildGraph, compareEdges, countHidden, idOf } from '../src/map/graph.ts';
import { layOut, NODE_HEIGHT, NODE_WIDTH } from '../src/map/layout.ts';
import { EDGES_MAX, NODES_MAX, selectSubgraph } from '../src/map/subgraph.ts';

/** A name that starts with `#` is a queue. */
const node = (name: string): ServiceNodeId => ({
  kind: name.startsWith('#') ? 'queue' : 'service',
  name: name.replace('#', ''),
});

const FIGURES = { requests: 100, failures: 0, mean_ms: 10, health: 'healthy', filter: '' } as const;

function edge(from: string, to: string, more: Partial<ServiceEdge> = {}): ServiceEdge {
  return { from: node(from), to: node(to), ...FIGURES, messaging: false, ...more };
}

/** A node is as healthy as the worst call to it, and requests enter at `s0`. */
function graphOf(edges: ServiceEdge[]) {
  const nodes = new Map<string, ServiceNode>();
  for (const { from, to, health } of edges.toSorted(compareEdges)) {
    for (const end of [{ ...to, health }, from].filter(each => !nodes.has(idOf(each)))) {
      nodes.set(idOf(end), {
        ...FIGURES,
        ...end,
        unit: 'requests',
        entry_requests: end.name === 's0' ? 9 : 0,
      });
    }
  }
  return buildGraph({ nodes: [...nodes.values()], edges, seconds: 60 });
}

/** Each service calls three of its own, and the same two shared ones. */
const fleet = (size: number) =>
  Array.from({ length: size - 1 }, (_, at) => [
    edge(`s${Math.floor(at / 3)}`, `s${at + 1}`, { health: at + 1 === 1500 ? 'failing' : 'healthy' }),
    edge(`s${at}`, 'auth'),
    edge(`s${at}`, 'flags'),
  ]).flat();

test('an excerpt opens on the overview of the server, which also counts the hidden neighbours', () => {
  const graph = graphOf(fleet(50));
  for (const node of graph.nodes.values()) {
    node.placement = { in_overview: ['s0', 's1'].includes(node.name), neighbours: 700 };
  }
  const { nodes, edges } = selectSubgraph(graph, undefined, []);
  assert.deepEqual([nodes.map(({ name }) => name), edges.length], [['s0', 's1'], 1]);
  assert.deepEqual(
    nodes.map(node => countHidden(graph, node, nodes)),
    [699, 699],
  );
});

test('no number of expansions exceeds the limits, and the last one shows', () => {
  const graph = graphOf(fleet(2000));
  for (const node of graph.nodes.values())
    node.placement = { in_overview: node.name === 's0', neighbours: 6 };
  const { nodes, edges } = selectSubgraph(graph, undefined, [
    ...new Array(30).fill('service:auth'),
    'service:s600',
  ]);
  assert.equal(nodes.length, NODES_MAX);
  assert.ok(edges.length <= EDGES_MAX);
  assert.ok(edges.some(({ from, to }) => from.name === 's600' && to.name === 's1801'));
});

test('calls go from left to right, and nodes do not overlap, also with cycles', () => {
  const graph = graphOf([
    edge('a', 'b'),
    edge('b', 'c'),
    edge('a', 'c'),
    edge('a', '#c'),
    edge('c', 'd'),
    edge('d', 'c'),
  ]);
  const { nodes, edges } = layOut(selectSubgraph(graph, undefined, []));
  const x = (id: string) => nodes.find(each => each.node.id === id)?.centre.x ?? NaN;
  assert.ok(x('service:a') < x('service:b') && x('service:b') < x('service:c'));
  for (const { centre: a } of nodes) {
    const near = nodes.filter(
      ({ centre: b }) => Math.abs(a.x - b.x) < NODE_WIDTH && Math.abs(a.y - b.y) < NODE_HEIGHT,
    );
    assert.equal(near.length, 1);
  }
  assert.ok(edges.every(({ path }) => !path.includes('NaN')));
});

test('the bounds include edges that pass above or below all nodes', () => {
  const chain = [...'abcde'];
  const edges = chain.flatMap((from, at) => chain.slice(at + 1).map(to => edge(from, to)));
  const { top, height, edges: placed } = layOut(selectSubgraph(graphOf(edges), undefined, []));
  for (const { y } of placed.flatMap(each => each.labelPoints)) assert.ok(y >= top && y <= top + height);
});
