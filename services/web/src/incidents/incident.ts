// What `/api/incidents` answers, and how it is worded.
import { json, seconds } from '../api.ts';
import type { CauseReport, IncidentReport, IncidentsQuery, IncidentsResponse } from '../generated/api.ts';
import { scopeKey } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import type { Tone } from '../shell/components.tsx';
import type { Span } from '../time.ts';

type Filter = { [Name in keyof IncidentsQuery]: IncidentsQuery[Name] | undefined };

/** The incidents that overlap a range, within the chosen scope. */
export function loadIncidents(filter: Filter, range: Span, signal: AbortSignal): Promise<IncidentsResponse> {
  return json('api/incidents', { ...scopeQuery(), ...filter, ...seconds(range) }, { signal });
}

/** Whether a cause of a diagnosis is the one that leads an incident. */
export function leadsIncident(cause: CauseReport, { causes: [lead], onset, end }: IncidentReport): boolean {
  const isSame =
    lead?.service === cause.service && lead.kind === cause.kind && scopeKey(lead) === scopeKey(cause);
  return isSame && onset < cause.until && (!end || cause.since < end);
}

export const STATE_LABELS = { open: 'Open', ended: 'Ended', accepted: 'Accepted' };

export function toneOfIncident({ state, severity, mute }: IncidentReport): Tone {
  if (state !== 'open' || mute) return 'neutral';
  return severity === 'ticket' ? 'warn' : 'bad';
}

/** `2 h 5 min` */
export function formatLength({ duration_seconds: length }: IncidentReport): string {
  const [hours, minutes] = [Math.floor(length / 3600), Math.floor(length / 60) % 60];
  return hours > 0 ? `${hours} h ${minutes} min` : `${minutes} min`;
}

/** Such as `10 of 14, 2 muted`. */
export function countHint({ incidents, total, muted }: IncidentsResponse): string {
  const parts = [
    incidents.length < total && `${incidents.length} of ${total}`,
    muted > 0 && `${muted} muted`,
  ];
  return parts.filter(Boolean).join(', ');
}
