// Adds a marker, or a note to an incident.
import { saveDocument } from '../documents/documents.ts';
import { Form, useFields } from '../shell/form.tsx';
import { Popover } from '../shell/popover.tsx';

/** `crypto.randomUUID` is missing on pages without TLS. */
const randomName = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(8)), byte => byte.toString(16).padStart(2, '0')).join('');

export function AddMarker({ incident }: { incident?: string }) {
  const title = incident ? 'Add a note' : 'Add a marker';
  return (
    <Popover class="small" label={title} title={title}>
      {close => <MarkerForm incident={incident} onAdded={close} />}
    </Popover>
  );
}

function MarkerForm({ incident, onAdded }: { incident: string | undefined; onAdded: () => void }) {
  const { texts, inputs } = useFields('marker', incident ? { incident } : { type: 'deploy' });
  return (
    <Form submit="Add" onSubmit={() => saveDocument('marker', randomName(), texts, null).then(onAdded)}>
      {inputs({
        text: { label: 'What happened', required: true },
        ...(!incident && {
          type: { label: 'Type', options: { deploy: 'deploy', flag: 'flag', note: 'note' } },
          service: { label: 'Service', hint: 'Empty for all' },
        }),
        time: { label: 'When, if not now', hint: 'Such as now-5m' },
      })}
    </Form>
  );
}
