// Pins a trace or an incident, or removes its pin.
import { useSignal } from '@preact/signals';
import { once, useAction } from '../action.ts';
import { json } from '../api.ts';
import type { PinKind, PinList } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href, tenant } from '../route.ts';
import { Button } from '../shell/components.tsx';
import { Alert } from '../shell/notices.tsx';
import { pinPath, unpin } from './pins.ts';

export function PinButton({ kind, id }: { kind: PinKind; id: string }) {
  const changes = useSignal(0);
  const { run, isBusy, problem } = useAction();
  const path = pinPath(kind, id);
  // A pin belongs to one tenant.
  const key = tenant.value.includes('|') ? undefined : `${tenant.value}|${path}|${changes.value}`;
  const { value: list, loading } = useLoad(key, signal => json<PinList>(path, {}, { signal }));
  if (!list) return null;
  const isPinned = list.pins.length > 0;
  // Without a quota, nothing can be pinned.
  if (!isPinned && list.quotaBytes === 0) return null;
  const toggle = () =>
    (isPinned ? unpin(kind, id) : json(path, {}, { method: 'PUT' })).finally(() => changes.value++);
  return (
    <>
      <Alert class="notice bad narrow" text={problem} inline />
      {(isPinned || problem) && <a href={href('pins')}>All pins</a>}
      <Button
        title={`A pin keeps this ${kind} beyond retention`}
        disabled={isBusy || loading}
        onClick={once(() => run(toggle))}
      >
        {isPinned ? 'Unpin' : 'Pin'}
      </Button>
    </>
  );
}
