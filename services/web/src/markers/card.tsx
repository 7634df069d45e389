// The markers of the time range.
import { once, useAction } from '../action.ts';
import { saveDocument } from '../documents/documents.ts';
import { useLoad, useRange } from '../load.ts';
import { href } from '../route.ts';
import { Badge, Button, Card } from '../shell/components.tsx';
import { Alert, Failure } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { When } from '../when.tsx';
import { AddMarker } from './form.tsx';
import { loadMarkers } from './markers.ts';

export function MarkersCard() {
  const range = useRange();
  const { value: markers, error } = useLoad(range, signal => loadMarkers(range, signal));
  const { run, isBusy, problem } = useAction();
  const remove = (name: string) => run(() => saveDocument('marker', name, undefined, undefined));
  return (
    <Card title="Markers" hint="in this time range" actions={<AddMarker />}>
      {error && <Failure error={error} />}
      <Alert class="notice bad" text={problem} />
      {markers?.length === 0 && <p class="faint">None. A pipeline adds them with “clew mark”.</p>}
      {markers && markers.length > 0 && (
        <Table class="document-table" columns={['When', 'What', '']}>
          {markers.toReversed().map(({ name, time, type, text, service, incident, author }) => (
            <tr key={name}>
              <td>
                <When at={Date.parse(time)} /> {author && `by ${author}`}
              </td>
              <td>
                <Badge>{type}</Badge> {service && `${service}: `}
                {incident ? <a href={href(`incidents/${incident}`)}>{text}</a> : text}
              </td>
              <td>
                <Button class="small" disabled={isBusy} onClick={once(() => remove(name))}>
                  Remove
                </Button>
              </td>
            </tr>
          ))}
        </Table>
      )}
    </Card>
  );
}
