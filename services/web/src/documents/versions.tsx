// Who wrote the versions of a document, and a way back to an earlier one.
import { once, useAction } from '../action.ts';
import type { DocumentKind } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { Button, Card } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';
import { When } from '../when.tsx';
import { loadDocument, saveDocument } from './documents.ts';
import { DocumentTable } from './table.tsx';

export function Versions({ kind, name }: { kind: DocumentKind; name: string }) {
  const { value: stored } = useLoad(`${kind}/${name}`, signal => loadDocument(kind, name, signal));
  const { run, isBusy, problem } = useAction();
  if (!stored) return null;
  const rows = stored.versions.map(({ content, time, author }, age) => {
    const restore = () => run(() => saveDocument(kind, name, content, stored.etag));
    return {
      Written: time && <When at={Date.parse(time)} />,
      By: author,
      Content: (
        <details>
          <summary>{age === 0 ? 'Current' : 'Earlier'}</summary>
          <pre>{JSON.stringify(content, null, 2)}</pre>
        </details>
      ),
      '': age > 0 && (
        <Button class="small" disabled={isBusy} onClick={once(restore)}>
          Restore
        </Button>
      ),
    };
  });
  return (
    <Card title="Versions" flush>
      <Alert class="notice bad" text={problem} />
      <DocumentTable rows={rows} />
    </Card>
  );
}
