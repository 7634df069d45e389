// All boards with the markers of the time range, or one board. The list comes with Home, and the rest on demand.
import { href, place } from '../route.ts';
import { PageHeader } from '../shell/components.tsx';
import { lazy } from '../shell/lazy.tsx';
import { BoardList } from './list.tsx';

const NamedBoard = lazy(async () => (await import('./board.tsx')).NamedBoard);
const MarkersCard = lazy(async () => (await import('../markers/card.tsx')).MarkersCard);

export function BoardsPage() {
  const [name] = place.value.rest;
  if (name) return <NamedBoard key={name} name={name} />;
  return (
    <div class="page">
      <PageHeader title="Boards and markers" subtitle="Your team’s own queries, and what it has changed" />
      <BoardList actions={<a href={href('alerts')}>Alert rules</a>} />
      <MarkersCard />
    </div>
  );
}
