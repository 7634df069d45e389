// Chooses the parameter `owner` of the address. It is hidden while nothing has an owner.
import { change, place } from '../route.ts';
import { optionsOf } from '../shell/components.tsx';

export function OwnerFilter({ owners }: { owners: (string | undefined)[] }) {
  const chosen = place.value.query.get('owner') ?? '';
  const names = [...new Set([...owners, chosen])].flatMap(name => name || []).sort();
  if (names.length === 0) return null;
  return (
    <select
      aria-label="Filter by owner"
      value={chosen}
      onChange={event => change({ owner: event.currentTarget.value || undefined, page: undefined }, true)}
    >
      <option value="">All owners</option>
      {optionsOf(names)}
    </select>
  );
}
