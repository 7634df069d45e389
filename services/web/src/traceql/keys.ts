// The names of fields: as TraceQL writes them, and as people type them in `key=value`.
import { ENVIRONMENT, SERVICE_NAME, SERVICE_VERSION } from '../generated/attributes.ts';
import { inScope, SERVICE_FIELD } from './compose.ts';

/** An attribute as TraceQL writes it. */
export function fieldName(scope: string, tag: string): string {
  if (scope === 'intrinsic') return tag;
  const plain = /^[\p{L}\d_.\-/:@#$]+$/u.test(tag);
  return `${scope}.${plain ? tag : JSON.stringify(tag)}`;
}

/** Short keys, and the fields that they stand for. Conditions are written with the first key of a field. */
export const ALIASES = new Map<string, string[]>([
  ['service', [SERVICE_FIELD]],
  [SERVICE_NAME, [SERVICE_FIELD]],
  ['operation', ['name']],
  ['status', ['status']],
  ['kind', ['kind']],
  ['env', [...inScope('resource', ENVIRONMENT), '.env']],
  ['environment', [...inScope('resource', ENVIRONMENT), '.environment']],
  ['version', [`resource.${SERVICE_VERSION}`, '.version']],
  ['region', ['resource.cloud.region', '.region']],
  ['pod', ['resource.k8s.pod.name', '.pod']],
  ['host', ['resource.host.name', '.host']],
  ['trace_id', ['trace:id']],
  ['span_id', ['span:id']],
]);
export const STRING_INTRINSIC =
  /^(name|statusMessage|rootName|rootServiceName|(span|trace|event|link|instrumentation):(id|name|parentID|statusMessage|rootName|rootService|version|spanID|traceID))$/;
const SCOPED = /^(\.|(span|resource|event|link|instrumentation|parent)[.:]|nestedSet(Left|Right|Parent)$)/;

/** The fields that a key may mean, the most likely first. */
export function fieldsOfKey(key: string): string[] {
  const aliased = ALIASES.get(key.toLowerCase());
  if (aliased) return aliased;
  if (SCOPED.test(key) || STRING_INTRINSIC.test(key) || key.includes('"')) return [key];
  return key.startsWith('exception.') ? [`event.${key}`, `.${key}`] : [fieldName('', key)];
}
