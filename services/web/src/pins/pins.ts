// Requests about pins, which keep traces and incidents beyond retention.
import { json } from '../api.ts';
import type { PinKind, PinList } from '../generated/api.ts';

export const pinPath = (kind: PinKind, id: string) => `api/pins/${kind}s/${encodeURIComponent(id)}`;

/** Returns `undefined` if the viewer decides to keep the pin. */
export async function unpin(kind: PinKind, id: string): Promise<PinList | undefined> {
  if (!confirm(`Unpin this ${kind}? What only the pin has kept is deleted.`)) return undefined;
  return json(pinPath(kind, id), {}, { method: 'DELETE' });
}
