// The boards of the tenant, as a card on Home and on the page of boards.
import type { ComponentChildren } from 'preact';
import { json } from '../api.ts';
import { maxAge } from '../freshness.ts';
import type { Board, DocumentsResponse } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href } from '../route.ts';
import { Card } from '../shell/components.tsx';

export function BoardList({ actions }: { actions: ComponentChildren }) {
  // Importing `documents.ts` would add a file to the first page.
  const { value: listed, error } = useLoad('boards', signal =>
    json<DocumentsResponse>('api/documents', { kind: 'board', max_age: maxAge() }, { signal }),
  );
  const value = listed?.documents;
  return (
    <Card title="Boards" actions={actions}>
      {error && <p class="faint">They cannot be listed: {error.message}</p>}
      {value?.length === 0 && <p class="faint">Save a search or a chart to begin a board.</p>}
      <ul class="board-list">
        {value?.map(({ name, versions }) => {
          const { since, description } = (versions[0]?.content ?? {}) as Partial<Board>;
          const range = since ? { from: `now-${since}`, to: 'now' } : {};
          return (
            <li key={name}>
              <a href={href(`boards/${encodeURIComponent(name)}`, range)}>{name}</a>{' '}
              <span class="faint">{description}</span>
            </li>
          );
        })}
      </ul>
    </Card>
  );
}
