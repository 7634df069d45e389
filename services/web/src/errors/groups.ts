// What `/api/errors` answers: failures grouped by where they began.
import { json, seconds } from '../api.ts';
import type { ErrorGroupSummary, ErrorsQuery, ErrorsResponse } from '../generated/api.ts';
import type { Tone } from '../shell/components.tsx';
import type { Span } from '../time.ts';

export function loadErrorGroups(
  filter: ErrorsQuery,
  range: Span,
  signal: AbortSignal,
): Promise<ErrorsResponse> {
  return json('api/errors', { ...filter, ...seconds(range) }, { signal });
}

export const TREND_TONES: Record<ErrorGroupSummary['trend'], Tone> = {
  new: 'bad',
  rising: 'warn',
  steady: 'neutral',
  falling: 'good',
};

export const isGrowing = ({ trend }: ErrorGroupSummary) => trend === 'new' || trend === 'rising';

/** The exception's class without its package, or else the message. */
export function titleOf({ exception_type: type, message }: ErrorGroupSummary): string {
  return type?.replace(/^([a-z_]\w*\.)+(?=[A-Z])/, '') || message || 'Error without a message';
}
