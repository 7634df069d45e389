// Adds a marker, or a note to an incident.
import { useAction } from '../action.ts';
import { filledFields, saveDocument } from '../documents/documents.ts';
import { optionsOf } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';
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
  const { run, isBusy, problem } = useAction();
  return (
    <form
      onSubmit={event => {
        event.preventDefault();
        const marker = { ...filledFields(event.currentTarget), incident };
        run(() => saveDocument('marker', randomName(), marker, null).then(onAdded));
      }}
    >
      <label>
        What happened
        <input type="text" name="text" required />
      </label>
      {!incident && (
        <>
          <label>
            Type
            <select name="type">{optionsOf(['deploy', 'flag', 'note'])}</select>
          </label>
          <label>
            Service
            <input type="text" name="service" placeholder="All" />
          </label>
        </>
      )}
      <label>
        When, if not now
        <input type="text" name="time" placeholder="Such as now-5m" />
      </label>
      <Alert class="bad" text={problem} inline />
      <button type="submit" class="primary" disabled={isBusy}>
        Add
      </button>
    </form>
  );
}
