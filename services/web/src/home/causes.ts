// Where Home takes its causes from. In a large system, a diagnosis costs more than the rest of the page, and
// would mostly repeat an incident that the watcher has already explained.
import type { CauseReport, IncidentsResponse, ServiceHealthResponse } from '../generated/api.ts';
import type { Loaded } from '../load.ts';
import type { Span } from '../time.ts';

const LARGE_SYSTEM_SERVICES = 200;

/** The causes of the incidents in a range, or whether a diagnosis has to find them, or it is too early to tell. */
export function causeSource(
  { from, to }: Span,
  incidents: Loaded<Pick<IncidentsResponse, 'incidents' | 'warning'>>,
  health: Loaded<Pick<ServiceHealthResponse, 'services'>>,
): CauseReport[] | 'diagnosis' | 'pending' {
  if (!incidents.value) return incidents.error ? 'diagnosis' : 'pending';
  const causes = incidents.value.incidents
    .filter(({ onset, end }) => Date.parse(onset) < to && (!end || Date.parse(end) > from))
    .flatMap(incident => incident.causes);
  // With a warning, the watcher may have missed something.
  if (causes.length === 0 || incidents.value.warning || health.error) return 'diagnosis';
  if (!health.value) return 'pending';
  return health.value.services.length >= LARGE_SYSTEM_SERVICES ? causes : 'diagnosis';
}
