// What `/api/slos` answers, and which of them need attention.
import type { Incomplete } from '../api.ts';
import type { Tone } from '../shell/components.tsx';

export interface Slo {
  name: string;
  service: string;
  description: string;
  target: number;
  windowSeconds: number;
  total: number;
  /** The share of good requests; null without any. */
  sli: number | null;
  budgetLeft: number;
  page: boolean;
  ticket: boolean;
  /** Set if a part of the window was counted in hindsight, or not yet. */
  note?: string | null;
  query: { total: string; good: string; bad: string };
}

export interface Slos extends Incomplete {
  slos: Slo[];
  /** Why the files cannot be read. */
  problem?: string;
}

export function stateOf({ page, ticket, total, budgetLeft }: Slo): { text: string; tone: Tone } {
  if (page) return { text: 'burns fast', tone: 'bad' };
  if (ticket) return { text: 'burns slowly', tone: 'warn' };
  if (total === 0) return { text: 'no requests', tone: 'neutral' };
  return budgetLeft < 0 ? { text: 'missed', tone: 'bad' } : { text: 'fine', tone: 'good' };
}

/** Those that burn come first, then those with the least budget left. */
export function byConcern(slos: Slo[]): Slo[] {
  const urgency = ({ page, ticket }: Slo) => (page ? 2 : ticket ? 1 : 0);
  return [...slos].sort((a, b) => urgency(b) - urgency(a) || a.budgetLeft - b.budgetLeft);
}
