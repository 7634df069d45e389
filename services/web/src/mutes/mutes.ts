// The rules of `/api/mutes`, and how they are worded.
import { json } from '../api.ts';
import type { MuteFilter, MuteList, MuteRecurrence, MuteReport } from '../generated/api.ts';

export async function loadMutes(signal: AbortSignal): Promise<MuteReport[]> {
  return (await json<MuteList>('api/mutes', {}, { signal })).mutes;
}

export const hasBegun = ({ start }: MuteReport) => Date.parse(start) <= Date.now();

/** Such as `service cart, environment prod`. */
export function describeFilter(filter: MuteFilter): string {
  const fields = Object.entries(filter).map(([name, value]) => `${name.replace('_', ' ')} ${value}`);
  return fields.join(', ') || 'everything';
}

/** Such as `22:00–02:00 Europe/Berlin on monday to friday`. */
export function describeRecurrence({
  start_time: start,
  end_time: end,
  weekdays,
  time_zone: zone,
}: MuteRecurrence): string {
  const days = weekdays ? `on ${weekdays.map(range => range.replace(':', ' to ')).join(', ')}` : 'every day';
  return `${start}–${end} ${zone ?? 'UTC'} ${days}`;
}
