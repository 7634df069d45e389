// The releases that `/api/changes` reports.
import { analysis, hourlyIfLong } from '../api.ts';
import type { ChangesQuery, ChangesResponse, ReleaseVerdict } from '../generated/api.ts';
import type { Tone } from '../shell/components.tsx';
import type { Span } from '../time.ts';

export function loadReleases(filter: ChangesQuery, range: Span, signal: AbortSignal) {
  const parameters = { ...filter, ...hourlyIfLong(range), releases_only: true };
  return analysis<ChangesResponse>('api/changes', parameters, range, signal);
}

const VERDICT_BADGES: Record<ReleaseVerdict, [Tone, string]> = {
  slower: ['warn', 'slower'],
  more_errors: ['bad', 'more errors'],
  faster: ['good', 'faster'],
  fewer_errors: ['good', 'fewer errors'],
  same: ['neutral', 'no clear difference'],
  too_few_requests: ['neutral', 'too few requests to compare'],
};

export const badgeOf = (verdict: ReleaseVerdict): [Tone, string] =>
  VERDICT_BADGES[verdict] ?? ['neutral', verdict];
