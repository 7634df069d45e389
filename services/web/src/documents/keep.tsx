// Keeps a query: as a panel of a board, or as an alert rule.
import { useSignal } from '@preact/signals';
import { useAction } from '../action.ts';
import type { Board } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href, type Query } from '../route.ts';
import { Datalist } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';
import { Popover } from '../shell/popover.tsx';
import { filledFields, loadDocument, loadDocuments, saveDocument } from './documents.ts';

export interface KeptQuery {
  query: string;
  /** The environment and the namespace of an alert rule, if these are not the viewer's. */
  scope?: Query;
  /** What the query measures, if TraceQL cannot express the chart beside it. */
  substitute?: string;
}

export function KeepButtons({ query, scope, substitute }: KeptQuery) {
  const savedTo = useSignal<{ board: string; query: string } | undefined>(undefined);
  const board = savedTo.value?.query === query ? savedTo.value.board : undefined;
  return (
    <div class="toolbar keep-buttons">
      {board && <a href={href(`boards/${encodeURIComponent(board)}`)}>Saved to {board}</a>}
      {substitute && <span class="faint">{substitute}:</span>}
      <Popover class="small" label="Save" title="Save to a board">
        {close => (
          <SaveForm
            query={query}
            title={substitute}
            onSaved={name => {
              savedTo.value = { board: name, query };
              close();
            }}
          />
        )}
      </Popover>
      <a href={href('alerts', { ...scope, new: query })}>Alert on this</a>
    </div>
  );
}

interface SaveFormProps {
  query: string;
  title: string | undefined;
  onSaved: (board: string) => void;
}

function SaveForm({ query, title: suggested, onSaved }: SaveFormProps) {
  const { run, isBusy, problem } = useAction();
  const boards = useLoad('boards', signal => loadDocuments('board', signal)).value ?? [];
  const save = async ({ board = '', title = '' }: Record<string, string>) => {
    const stored = await loadDocument<Board>('board', board);
    const panels = [...(stored?.content.panels ?? []), { title, query }];
    await saveDocument('board', board, { ...stored?.content, panels }, stored?.etag ?? null);
    onSaved(board);
  };
  return (
    <form
      onSubmit={event => {
        event.preventDefault();
        const fields = filledFields(event.currentTarget);
        run(() => save(fields));
      }}
    >
      <code class="keep-query">{query}</code>
      <label>
        Title
        <input type="text" name="title" defaultValue={suggested} required pattern=".*\S.*" />
      </label>
      <label>
        Board, new or existing
        <input type="text" name="board" list="board-names" autocomplete="off" required pattern=".*\S.*" />
      </label>
      <Datalist id="board-names" values={boards.map(({ name }) => name)} />
      <Alert class="bad" text={problem} inline />
      <button type="submit" class="primary" disabled={isBusy}>
        Add to the board
      </button>
    </form>
  );
}
