// Where Home and the map take their causes from. In a large system, a diagnosis costs more than the rest of
// the page, and would judge minutes again that the watcher has judged already.
import type { CauseReport, DiagnoseResponse, IncidentsResponse } from '../generated/api.ts';
import type { Loaded } from '../load.ts';
import type { Span } from '../time.ts';

const LARGE_SYSTEM_SERVICES = 200;

/**
 * The causes of the incidents in a range, or whether a diagnosis has to find them, or it is too early to
 * tell. `services` is their number, once it is known.
 */
export function causeSource(
  { from, to }: Span,
  incidents: Loaded<Pick<IncidentsResponse, 'incidents' | 'warning'>>,
  services: number | undefined,
): CauseReport[] | 'diagnosis' | 'pending' {
  // With a warning, the watcher may have missed something.
  if (incidents.error || incidents.value?.warning) return 'diagnosis';
  if (services !== undefined && services < LARGE_SYSTEM_SERVICES) return 'diagnosis';
  if (!incidents.value || services === undefined) return 'pending';
  return incidents.value.incidents
    .filter(({ onset, end }) => Date.parse(onset) < to && (!end || Date.parse(end) > from))
    .flatMap(incident => incident.causes);
}

/** A diagnosis without the causes that are muted or routine. Its verdict may name one, so it is replaced. */
export function withoutExpected(diagnosis: DiagnoseResponse): DiagnoseResponse {
  const causes = diagnosis.causes.filter(cause => !cause.expected);
  if (causes.length === diagnosis.causes.length) return diagnosis;
  return { ...diagnosis, causes, headline: causes[0]?.headline ?? '', verdict: causes[0]?.summary ?? '' };
}
