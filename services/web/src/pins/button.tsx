// Pins a trace or an incident, or removes its pin.
import { useSignal } from '@preact/signals';
import { json } from '../api.ts';
import type { PinKind, PinList } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href, tenant } from '../route.ts';
import { pinPath, unpin } from './pins.ts';

export function PinButton({ kind, id }: { kind: PinKind; id: string }) {
  const [changes, isBusy, failure] = [useSignal(0), useSignal(false), useSignal('')];
  const path = pinPath(kind, id);
  // A pin belongs to one tenant.
  const key = tenant.value.includes('|') ? undefined : `${tenant.value}|${path}|${changes.value}`;
  const { value: list, loading } = useLoad(key, signal => json<PinList>(path, {}, { signal }));
  if (!list) return null;
  const isPinned = list.pins.length > 0;
  // Without a quota, which is the default, nothing can be pinned.
  if (!isPinned && list.quotaBytes === 0) return null;
  const toggle = async () => {
    [isBusy.value, failure.value] = [true, ''];
    await (isPinned ? unpin(kind, id) : json(path, {}, { method: 'PUT' })).catch((error: Error) => {
      failure.value = error.message;
    });
    isBusy.value = false;
    changes.value++;
  };
  return (
    <>
      {failure.value && (
        <span class="notice bad narrow" role="alert">
          {failure.value}
        </span>
      )}
      {(isPinned || failure.value) && <a href={href('pins')}>All pins</a>}
      <button
        type="button"
        title={`A pin keeps this ${kind} beyond retention`}
        disabled={isBusy.value || loading}
        onClick={toggle}
      >
        {isPinned ? 'Unpin' : 'Pin'}
      </button>
    </>
  );
}
