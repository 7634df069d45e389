// The shape of each kind of node, and a node's name and health outside of the map.

import type { NodeKind, ServiceNodeId } from '../generated/api.ts';
import { serviceLabel } from '../scope.ts';
import { Badge, NameTag, ServiceName } from '../shell/components.tsx';
import { type GraphNode, KIND_LABELS, nodeHref } from './graph.ts';

/** A box, a cylinder, an arrow and a pill, with the top left corner at the origin. */
export function outlineOf(kind: NodeKind, width: number, height: number): string {
  const [curve, half] = [height / 7, height / 2];
  const rounded = (radius: number) => {
    const corner = (x: number, y: number) => `A${radius} ${radius} 0 0 1 ${x} ${y}`;
    return (
      `M${radius} 0H${width - radius}${corner(width, radius)}V${height - radius}${corner(width - radius, height)}` +
      `H${radius}${corner(0, height - radius)}V${radius}${corner(radius, 0)}z`
    );
  };
  const arc = (sweep: number, x: number, y: number) => `A${width / 2} ${curve} 0 0 ${sweep} ${x} ${y}`;
  switch (kind) {
    case 'service':
      return rounded(curve);
    case 'host':
      return rounded(half);
    case 'queue':
      return `M0 0H${width - half / 2}L${width} ${half}L${width - half / 2} ${height}H0L${half / 3} ${half}z`;
    case 'database': {
      const [top, bottom] = [curve / 3, height - curve / 2];
      const lid = `M0 ${top}${arc(1, width, top)}${arc(1, 0, top)}`;
      return `M0 ${top}${arc(1, width, top)}V${bottom}${arc(1, 0, bottom)}z${lid}`;
    }
  }
}

export function KindIcon({ kind }: { kind: NodeKind }) {
  const [width, height] = kind === 'database' ? [11, 12] : [14, 9];
  return (
    <svg class="glyph map-kind" viewBox="0 0 16 16" role="img" aria-label={KIND_LABELS[kind]}>
      <path
        d={outlineOf(kind, width, height)}
        transform={`translate(${8 - width / 2} ${8.5 - height / 2})`}
      />
    </svg>
  );
}

export function HealthBadge({ node: { health, cause } }: { node: GraphNode }) {
  if (cause) return <Badge tone="bad">likely cause</Badge>;
  return health === 'healthy' ? null : <Badge tone={health === 'failing' ? 'bad' : 'warn'}>{health}</Badge>;
}

/** Links to the node's page unless it is `plain`. */
export function NodeName({ node, plain = false }: { node: ServiceNodeId; plain?: boolean }) {
  if (node.kind === 'service') return <ServiceName name={node.name} scope={node} plain={plain} />;
  return (
    <NameTag title={`${KIND_LABELS[node.kind]} ${node.name}`} link={plain ? undefined : nodeHref(node)}>
      <KindIcon kind={node.kind} />
      <span>{serviceLabel(node.name, node)}</span>
    </NameTag>
  );
}
