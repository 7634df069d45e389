// The rules of `/api/mutes`, and how they are worded.
import { json } from '../api.ts';
import type { MuteFilter, MuteList, MuteReport } from '../generated/api.ts';

export async function loadMutes(signal: AbortSignal): Promise<MuteReport[]> {
  return (await json<MuteList>('api/mutes', {}, { signal })).mutes;
}

export const hasBegun = ({ start }: MuteReport) => Date.parse(start) <= Date.now();

/** Such as `service cart, environment prod`. */
export function describeFilter(filter: MuteFilter): string {
  const fields = Object.entries(filter).map(([name, value]) => `${name.replace('_', ' ')} ${value}`);
  return fields.join(', ') || 'everything';
}
