// Keeps a query: as a panel of a board, or as an alert rule.
import { type Signal, useSignal } from '@preact/signals';
import type { Board } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href, type Query } from '../route.ts';
import { Form, useFields } from '../shell/form.tsx';
import { Popover } from '../shell/popover.tsx';
import { documentHref, loadDocument, loadDocuments, saveDocument } from './documents.ts';

export interface KeptQuery {
  query: string;
  /** The environment and the namespace of an alert rule, if these are not the viewer's. */
  scope?: Query;
  /** What the query measures, if TraceQL cannot express the chart beside it. */
  substitute?: string | undefined;
}

export function KeepButtons({ query, scope, substitute }: KeptQuery) {
  const savedTo = useSignal({ board: '', query: '' });
  const board = savedTo.value.query === query && savedTo.value.board;
  return (
    <div class="toolbar keep-buttons">
      {board && <a href={documentHref('board', board)}>Saved to {board}</a>}
      {substitute && <span class="faint">{substitute}:</span>}
      <Popover class="small" label="Save" title="Save to a board">
        {close => <SaveForm {...{ query, substitute, savedTo, close }} />}
      </Popover>
      <a href={href('alerts', { ...scope, new: query })}>Alert on this</a>
    </div>
  );
}

type SaveFormProps = KeptQuery & { savedTo: Signal<{ board: string; query: string }>; close: () => void };

function SaveForm({ query, substitute, savedTo, close }: SaveFormProps) {
  const { texts, inputs } = useFields('panel', { title: substitute });
  const boards = useLoad('boards', signal => loadDocuments('board', signal)).value ?? [];
  const save = async () => {
    const { board = '', title = '' } = texts;
    const stored = await loadDocument<Board>('board', board);
    const panels = [...(stored?.content.panels ?? []), { title, query }];
    await saveDocument('board', board, { ...stored?.content, panels }, stored?.etag ?? null);
    savedTo.value = { board, query };
    close();
  };
  return (
    <Form submit="Add to the board" onSubmit={save}>
      <code class="keep-query">{query}</code>
      {inputs({
        title: { label: 'Title', required: true },
        board: { label: 'Board, new or existing', required: true, suggestions: boards.map(of => of.name) },
      })}
    </Form>
  );
}
