// Finds a node by its name, also one that the map does not show.

import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { useLoad } from '../load.ts';
import { serviceLabel } from '../scope.ts';
import type { Span } from '../time.ts';
import { compareNodes, type Graph, type GraphNode, loadGraph } from './graph.ts';
import { HealthBadge, NodeName } from './node-name.tsx';

const MATCHES_MAX = 8;

interface Props {
  graph: Graph;
  range: Span;
  onPick: (node: GraphNode) => void;
}

/** Without text, it lists what is unhealthy or busy. */
export function NodeFinder({ graph, range, onPick }: Props) {
  const text = useSignal('');
  const isOpen = useSignal(false);
  const active = useSignal(0);
  const wanted = text.value.trim().toLowerCase();
  const isExact = ({ name }: GraphNode) => Number(name.toLowerCase() === wanted);
  // Only the server knows the nodes that an excerpt lacks.
  const search = useLoad(graph.totals && wanted ? JSON.stringify([wanted, range]) : undefined, signal =>
    loadGraph({ overview: true, find: wanted }, range, signal),
  );
  const known = new Map([...(search.value?.nodes ?? []), ...graph.nodes]);
  const matches = [...(isOpen.value ? known.values() : [])]
    .filter(node =>
      wanted.split(/\s+/).every(word => serviceLabel(node.name, node).toLowerCase().includes(word)),
    )
    .sort((a, b) => isExact(b) - isExact(a) || compareNodes(a, b));
  const listed = matches.slice(0, MATCHES_MAX);
  const pick = (node: GraphNode | undefined) => {
    if (!node) return;
    text.value = '';
    isOpen.value = false;
    onPick(node);
  };
  const isPickPending = useRef(false);
  useEffect(() => {
    if (search.loading || !isPickPending.current) return;
    isPickPending.current = false;
    pick(listed[active.value]);
  });
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      active.value = listed.length > 0 ? (active.value + step + listed.length) % listed.length : 0;
      isOpen.value = true;
    } else if (event.key === 'Enter') {
      // The best match may still be on its way.
      if (search.loading) isPickPending.current = true;
      else pick(listed[active.value]);
    } else if (event.key === 'Escape') isOpen.value = false;
  };
  const open = () => {
    isOpen.value = true;
    active.value = 0;
  };
  return (
    <div class="map-finder">
      <input
        type="text"
        role="combobox"
        aria-label="Find on the map"
        aria-expanded={isOpen.value}
        aria-controls="map-matches"
        aria-activedescendant={listed.length > 0 ? `map-match-${active.value}` : undefined}
        placeholder="Find a service, database or queue"
        value={text.value}
        onFocus={open}
        onBlur={() => {
          isOpen.value = false;
        }}
        onInput={event => {
          text.value = event.currentTarget.value;
          open();
        }}
        onKeyDown={onKeyDown}
      />
      {isOpen.value && (
        <div id="map-matches" role="listbox" aria-label="Matches">
          {listed.map((node, at) => (
            <div
              key={node.id}
              id={`map-match-${at}`}
              role="option"
              tabIndex={-1}
              aria-selected={at === active.value}
              // Before the field loses the focus, which closes the list.
              onMouseDown={() => pick(node)}
            >
              <NodeName node={node} plain />
              <HealthBadge node={node} />
            </div>
          ))}
          {search.error && <p class="bad">{search.error.message}</p>}
          {matches.length === 0 && !search.loading && !search.error && (
            <p class="faint">Nothing has this name in this time range.</p>
          )}
          {matches.length > listed.length && (
            <p class="faint">
              and {graph.totals && 'at least '}
              {matches.length - listed.length} more
            </p>
          )}
        </div>
      )}
    </div>
  );
}
