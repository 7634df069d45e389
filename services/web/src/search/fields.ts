// The fields that people filter and group by most often.
import { ENVIRONMENT, ERROR_TYPE, HTTP_CODE, SERVICE_VERSION } from '../generated/attributes.ts';
import { place } from '../route.ts';
import { inScope, nestedTokens, SERVICE_FIELD } from '../traceql/syntax.ts';

/** The first field has the current name, and the others have older ones. */
const titled = (title: string, fields: string[]) =>
  fields.map((field, at) => [field, at === 0 ? title : `${title} (old name)`] as const);

const TITLES = new Map<string, string>([
  [SERVICE_FIELD, 'Service'],
  ['status', 'Status'],
  ['name', 'Operation'],
  ['kind', 'Kind'],
  [`resource.${SERVICE_VERSION}`, 'Version'],
  ...titled('Environment', inScope('resource', ENVIRONMENT)),
  ['resource.cloud.region', 'Region'],
  ['resource.k8s.pod.name', 'Pod'],
  ...titled('HTTP status', inScope('span', HTTP_CODE)),
  [`event.${ERROR_TYPE[0]}`, 'Exception'],
]);

export const titleOf = (field: string) => TITLES.get(field) ?? field;

/** The common fields that occur in the tenant's spans. */
export function commonFields(known: string[] | undefined): string[] {
  return [...TITLES.keys()].filter(
    field => field === SERVICE_FIELD || !field.includes('.') || known?.includes(field),
  );
}

/** The fields in a parameter of the address, which separates them by commas. */
export function fieldsParameter(name: string, fallback: string[] = []): string[] {
  return nestedTokens(place.value.query.get(name) ?? fallback.join())
    .filter(({ kind }) => kind === 'name')
    .map(({ text }) => text);
}
