// The boards of the tenant, as a card on Home and on the page of boards.
import type { ComponentChildren } from 'preact';
import { documentHref, loadDocuments } from '../documents/documents.ts';
import { maxAge } from '../freshness.ts';
import type { Board } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { Card } from '../shell/components.tsx';

export function BoardList({ actions }: { actions: ComponentChildren }) {
  const { value, error } = useLoad('boards', signal =>
    loadDocuments<Board>('board', signal, { max_age: maxAge() }),
  );
  return (
    <Card title="Boards" actions={actions}>
      {error && <p class="faint">They cannot be listed: {error.message}</p>}
      {value?.length === 0 && <p class="faint">Save a search or a chart to begin a board.</p>}
      <ul class="board-list">
        {value?.map(({ name, content: { since, description } }) => {
          const range = since ? { from: `now-${since}`, to: 'now' } : {};
          return (
            <li key={name}>
              <a href={documentHref('board', name, range)}>{name}</a> <span class="faint">{description}</span>
            </li>
          );
        })}
      </ul>
    </Card>
  );
}
