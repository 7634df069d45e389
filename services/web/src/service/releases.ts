// The releases that `/api/changes` reports.
import { analysis, hourlyIfLong } from '../api.ts';
import type { ChangesQuery, ChangesResponse, ComparedRelease, ReleaseVerdict } from '../generated/api.ts';
import type { Tone } from '../shell/components.tsx';
import type { Span } from '../time.ts';

export function loadReleases(filter: ChangesQuery, range: Span, signal: AbortSignal) {
  const parameters = { ...filter, ...hourlyIfLong(range), releases_only: true };
  return analysis<ChangesResponse>('api/changes', parameters, range, signal);
}

const VERDICT_TONES: Partial<Record<ReleaseVerdict, Tone>> = {
  slower: 'warn',
  more_tokens: 'warn',
  more_errors: 'bad',
  faster: 'good',
  fewer_errors: 'good',
};

export function badgeOf({ verdict, verdict_text: text }: ComparedRelease): [Tone, string] {
  return [VERDICT_TONES[verdict] ?? 'neutral', text || verdict];
}
