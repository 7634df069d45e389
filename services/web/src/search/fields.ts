// The fields that people filter and group by most often.
import { place } from '../route.ts';
import { nestedTokens } from '../traceql/syntax.ts';

export const SERVICE = 'resource.service.name';

const TITLES = new Map([
  [SERVICE, 'Service'],
  ['status', 'Status'],
  ['name', 'Operation'],
  ['kind', 'Kind'],
  ['resource.service.version', 'Version'],
  ['resource.deployment.environment.name', 'Environment'],
  ['resource.deployment.environment', 'Environment (old name)'],
  ['resource.cloud.region', 'Region'],
  ['resource.k8s.pod.name', 'Pod'],
  ['span.http.response.status_code', 'HTTP status'],
  ['span.http.status_code', 'HTTP status (old name)'],
  ['event.exception.type', 'Exception'],
]);

export const titleOf = (field: string) => TITLES.get(field) ?? field;

/** The common fields that occur in the tenant's spans. */
export function commonFields(known: string[] | undefined): string[] {
  return [...TITLES.keys()].filter(
    field => field === SERVICE || !field.includes('.') || known?.includes(field),
  );
}

/** The fields in a parameter of the address, which separates them by commas. */
export function fieldsParameter(name: string): string[] {
  return nestedTokens(place.value.query.get(name) ?? '')
    .filter(({ kind }) => kind === 'name')
    .map(({ text }) => text);
}
