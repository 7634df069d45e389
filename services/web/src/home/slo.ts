// What `/api/slos` answers, and which of them need attention.
import type { SloReport } from '../generated/api.ts';
import type { Tone } from '../shell/components.tsx';

export function stateOf({ page, ticket, total, budgetLeft }: SloReport): { text: string; tone: Tone } {
  if (page) return { text: 'burns fast', tone: 'bad' };
  if (ticket) return { text: 'burns slowly', tone: 'warn' };
  if (total === 0) return { text: 'no requests', tone: 'neutral' };
  return budgetLeft < 0 ? { text: 'missed', tone: 'bad' } : { text: 'fine', tone: 'good' };
}

/** Those that burn come first, then those with the least budget left. */
export function byConcern(slos: SloReport[]): SloReport[] {
  const urgency = ({ page, ticket }: SloReport) => (page ? 2 : ticket ? 1 : 0);
  return [...slos].sort((a, b) => urgency(b) - urgency(a) || a.budgetLeft - b.budgetLeft);
}
