// The figures and the health of all services, and their sparklines.
import { analysis } from '../api.ts';
import type { ServiceHealth, ServiceHealthResponse } from '../generated/api.ts';
import { loadHistories } from '../service/history.ts';
import type { Span } from '../time.ts';

const SPARKLINE_STEPS = 30;

/** Those that need attention come first. */
export function loadServices(range: Span, signal: AbortSignal) {
  return analysis<ServiceHealthResponse>('api/service-health', {}, range, signal);
}

/** Only the rows that are shown need them. */
export async function loadSparklines(services: ServiceHealth[], range: Span, signal: AbortSignal) {
  const name = [...new Set(services.map(({ name }) => name))].sort();
  return name.length > 0 ? loadHistories({ name, steps: SPARKLINE_STEPS }, range, signal) : undefined;
}
