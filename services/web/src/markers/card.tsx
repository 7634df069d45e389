// The markers of the time range.
import { once, useAction } from '../action.ts';
import { saveDocument } from '../documents/documents.ts';
import { DocumentTable } from '../documents/table.tsx';
import { useLoad, useRange } from '../load.ts';
import { Button, Card } from '../shell/components.tsx';
import { Alert, Failure } from '../shell/notices.tsx';
import { AddMarker } from './form.tsx';
import { loadMarkers } from './markers.ts';
import { markerRow } from './recent.tsx';

export function MarkersCard() {
  const range = useRange();
  const { value: markers, error } = useLoad(range, signal => loadMarkers(range, signal));
  const { run, isBusy, problem } = useAction();
  const remove = (name: string) => run(() => saveDocument('marker', name, undefined, undefined));
  const rows = markers?.toReversed().map(marker => ({
    ...markerRow(marker),
    '': (
      <Button class="small" disabled={isBusy} onClick={once(() => remove(marker.name))}>
        Remove
      </Button>
    ),
  }));
  return (
    <Card title="Markers" hint="in this time range" actions={<AddMarker />}>
      {error && <Failure error={error} />}
      <Alert class="notice bad" text={problem} />
      {markers?.length === 0 && <p class="faint">None. A pipeline adds them with “clew mark”.</p>}
      <DocumentTable rows={rows ?? []} />
    </Card>
  );
}
