// Who wrote the versions of a document, and a way back to an earlier one.
import { once, useAction } from '../action.ts';
import type { DocumentKind } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { Button, Card } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { When } from '../when.tsx';
import { loadDocument, saveDocument } from './documents.ts';

export function Versions({ kind, name }: { kind: DocumentKind; name: string }) {
  const { value: stored } = useLoad(`${kind}/${name}`, signal => loadDocument(kind, name, signal));
  const { run, isBusy, problem } = useAction();
  if (!stored) return null;
  return (
    <Card title="Versions" flush>
      <Alert class="notice bad" text={problem} />
      <Table class="document-table" columns={['Written', 'Content', '']}>
        {stored.versions.map(({ content, time, author, etag }, age) => (
          <tr key={`${time} ${etag}`}>
            <td>
              {time && <When at={Date.parse(time)} />} {author && `by ${author}`}
            </td>
            <td>
              <details>
                <summary>{age === 0 ? 'Current' : 'Earlier'}</summary>
                <pre>{JSON.stringify(content, null, 2)}</pre>
              </details>
            </td>
            <td>
              {age > 0 && (
                <Button
                  class="small"
                  disabled={isBusy}
                  onClick={once(() => run(() => saveDocument(kind, name, content, stored.etag)))}
                >
                  Restore
                </Button>
              )}
            </td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}
