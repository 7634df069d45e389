// All unhealthy nodes, also those that the map has no room for.
import { href } from '../route.ts';
import { useRowLimit } from '../service/table.tsx';
import { Card } from '../shell/components.tsx';
import { describeTraffic } from './format.ts';
import { compareNodes, countUnhealthy, focusQuery, type Graph, needsAttention } from './graph.ts';
import { HealthBadge, NodeName } from './node-name.tsx';

export function UnhealthyNodes({ graph }: { graph: Graph }) {
  const nodes = [...graph.nodes.values()].filter(needsAttention).sort(compareNodes);
  const [rows, more] = useRowLimit(nodes);
  if (nodes.length === 0) return null;
  const total = countUnhealthy(graph);
  return (
    <Card title="Unhealthy" hint={total > nodes.length ? `${nodes.length} of ${total}` : total} flush>
      <ul class="item-list">
        {rows.map(node => (
          <li key={node.id}>
            <a
              class="item"
              href={href('map', { ...focusQuery(node), node: node.id })}
              onClick={() => scrollTo(0, 0)}
            >
              <span class="item-text">
                <NodeName node={node} plain />
                <span class="cut faint">{describeTraffic(node, graph.seconds)}</span>
              </span>
              <HealthBadge node={node} />
            </a>
          </li>
        ))}
      </ul>
      {more}
    </Card>
  );
}
