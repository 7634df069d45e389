// What `/api/errors` answers: failures grouped by where they began.
import { analysis, hourlyIfLong } from '../api.ts';
import type { ErrorGroupSummary, ErrorsQuery, ErrorsResponse } from '../generated/api.ts';
import { place } from '../route.ts';
import type { Tone } from '../shell/components.tsx';
import type { Span } from '../time.ts';

const GROUPS_MAX = 200;

export function filterInAddress(): ErrorsQuery {
  const [service, peer, q] = ['service', 'peer', 'q'].map(name => place.value.query.get(name));
  return { ...(service && { service }), ...(peer && { peer }), ...(q && { q }), limit: GROUPS_MAX };
}

export function loadErrorGroups(
  filter: ErrorsQuery,
  range: Span,
  signal: AbortSignal,
): Promise<ErrorsResponse> {
  return analysis('api/errors', { ...filter, ...hourlyIfLong(range) }, range, signal);
}

export const TREND_TONES: Record<ErrorGroupSummary['trend'], Tone> = {
  new: 'bad',
  rising: 'warn',
  steady: 'neutral',
  falling: 'good',
  rare: 'neutral',
};

/** Whether it needs attention, which a muted one does not. */
export const isGrowing = ({ trend, mute }: ErrorGroupSummary) =>
  !mute && (trend === 'new' || trend === 'rising');

/** The exception's class without its package, or else the message. */
export function titleOf({ exception_type: type, message, unavailable }: ErrorGroupSummary): string {
  if (unavailable) return 'Error whose spans are no longer available';
  return type?.replace(/^([a-z_]\w*\.)+(?=[A-Z])/, '') || message || 'Error without a message';
}
