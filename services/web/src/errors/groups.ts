// What `/api/errors` answers: failures grouped by where they began.
import { type Incomplete, json, type Parameters, seconds } from '../api.ts';
import type { Tone } from '../shell/components.tsx';
import type { Span } from '../time.ts';

export interface ErrorGroup {
  id: string;
  service: string;
  operation: string;
  /** The server that was called, if it sends no spans. */
  peer?: string | null;
  exception_type?: string | null;
  /** With IDs and numbers replaced. */
  message: string;
  example_message: string;
  count: number;
  baseline_count: number;
  trend: 'new' | 'rising' | 'steady' | 'falling';
  series: number[];
  first_seen: string;
  last_seen: string;
  versions: { version: string; count: number }[];
  entry_points: { service: string; operation: string; count: number }[];
  examples: { trace_id: string; span_id: string }[];
  query: string;
}

export interface ErrorGroups extends Incomplete {
  start: string;
  step_seconds: number;
  total: number;
  groups_total: number;
  groups: ErrorGroup[];
}

export function loadErrorGroups(filter: Parameters, range: Span, signal: AbortSignal): Promise<ErrorGroups> {
  return json('api/errors', { ...filter, ...seconds(range) }, { signal });
}

export const TREND_TONES: Record<ErrorGroup['trend'], Tone> = {
  new: 'bad',
  rising: 'warn',
  steady: 'neutral',
  falling: 'good',
};

export const isGrowing = ({ trend }: ErrorGroup) => trend === 'new' || trend === 'rising';

/** The exception's class without its package, or else the message. */
export function titleOf({ exception_type: type, message }: ErrorGroup): string {
  return type?.replace(/^([a-z_]\w*\.)+(?=[A-Z])/, '') || message || 'Error without a message';
}
