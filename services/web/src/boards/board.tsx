// One board. Its panels share the range and the scope.
import { once, useAction } from '../action.ts';
import { deleteDocument, loadDocument, type StoredDocument, saveDocument } from '../documents/documents.ts';
import { KeepButtons } from '../documents/keep.tsx';
import { MissingDocument } from '../documents/missing.tsx';
import { Versions } from '../documents/versions.tsx';
import { refreshInBackground } from '../freshness.ts';
import type { Board, BoardPanel } from '../generated/api.ts';
import { useLoad, useRange, useRefresh } from '../load.ts';
import { href, written } from '../route.ts';
import { Button, Card, PageHeader, Skeleton } from '../shell/components.tsx';
import { Alert, Failure } from '../shell/notices.tsx';
import { useToggle } from '../toggle.ts';
import { PanelResult } from './panel.tsx';

const REFRESH_EVERY = 60_000;

export function NamedBoard({ name }: { name: string }) {
  const { value: stored, error } = useLoad(name, signal => loadDocument<Board>('board', name, signal));
  useRefresh(written.value.to === 'now' ? REFRESH_EVERY : undefined, refreshInBackground);
  if (error) return <Failure error={error} />;
  if (stored === undefined) return <Skeleton height={240} />;
  return stored ? <BoardView stored={stored} /> : <MissingDocument kind="board" name={name} />;
}

function BoardView({ stored: { name, content: board, etag } }: { stored: StoredDocument<Board> }) {
  const range = useRange();
  const [isEditing, toggle] = useToggle();
  const { run, isBusy, problem } = useAction();
  const { panels } = board;
  const save = (changed: Partial<Board>) =>
    run(() => saveDocument('board', name, { ...board, ...changed }, etag));
  const since = written.value.to === 'now' ? /^now-(\d+[mhdw])$/.exec(written.value.from)?.[1] : undefined;
  const button = (label: string, act: () => unknown, isPossible = true) => (
    <Button class="small" disabled={isBusy || !isPossible} onClick={once(act)}>
      {label}
    </Button>
  );
  const actions = (panel: BoardPanel, at: number) => {
    const others = panels.toSpliced(at, 1);
    const rename = () => {
      const title = prompt('Title', panel.title);
      if (title) save({ panels: panels.with(at, { ...panel, title }) });
    };
    return isEditing ? (
      <>
        {button('Move up', () => save({ panels: others.toSpliced(at - 1, 0, panel) }), at > 0)}
        {button('Rename', rename)}
        {button('Remove', () => save({ panels: others }))}
      </>
    ) : (
      <>
        <a href={href('search', { q: panel.query })}>Open</a>
        <KeepButtons query={panel.query} />
      </>
    );
  };
  return (
    <div class="page">
      <PageHeader title={name} subtitle={board.description}>
        {isEditing && since && button('Open with this range', () => save({ since }), since !== board.since)}
        {isEditing && button('Delete the board', () => run(() => deleteDocument('board', name, etag)))}
        <Button onClick={toggle}>{isEditing ? 'Done' : 'Edit'}</Button>
      </PageHeader>
      <Alert class="notice bad" text={problem} />
      {panels.length === 0 && <p class="faint">Save a search or a chart to add it to this board.</p>}
      <div class="board-panels">
        {panels.map((panel, at) => (
          <Card key={`${at} ${panel.query}`} title={panel.title} actions={actions(panel, at)}>
            <PanelResult query={panel.query} range={range} />
          </Card>
        ))}
      </div>
      {isEditing && <Versions kind="board" name={name} />}
    </div>
  );
}
