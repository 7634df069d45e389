// Environments and namespaces: those that the viewer chose, and the names of services in them.
import { computed, signal } from '@preact/signals';
import type { ScopeLabels } from './generated/api.ts';
import { environment, NONE, namespace } from './route.ts';

/** The combinations that have spans in the time range. */
export const knownScopes = signal<ScopeLabels[]>([]);

/** Up to when the spans of the time range have expired, if any have. */
export const expiredUntil = signal<string | undefined>(undefined);

const valuesOf = (label: keyof ScopeLabels) =>
  computed(() => [...new Set(knownScopes.value.map(scope => scope[label] || NONE))].sort());
export const environments = valuesOf('environment');
export const namespaces = valuesOf('namespace');

/** The parameters of an address that choose no environment and no namespace. */
export const ALL_SCOPES = { environment: '', namespace: '', env: undefined };

/** The chosen scope, as parameters of a request. */
export function scopeQuery() {
  return { environment: environment.value || undefined, namespace: namespace.value || undefined };
}

/** The parameters of a link that leave out others of the same name, if there may be any. */
export function scopeOf(labels: ScopeLabels) {
  return {
    environment: environments.value.length > 1 ? labels.environment || NONE : undefined,
    namespace: namespaces.value.length > 1 ? labels.namespace || NONE : undefined,
  };
}

/** What is known about the other end of a call. */
export const environmentOf = ({ environment = '' }: ScopeLabels): ScopeLabels => ({ environment });

/** The labels that not all services on the page have in common. The others are empty. */
export function distinguishingScope(labels: ScopeLabels): Required<ScopeLabels> {
  const ifTelling = (own: string | undefined, chosen: string, known: string[]) =>
    own && own !== chosen && known.length > 1 ? own : '';
  return {
    namespace: ifTelling(labels.namespace, namespace.value, namespaces.value),
    environment: ifTelling(labels.environment, environment.value, environments.value),
  };
}

/** Such as `shop/api in staging`, without what all services on the page have in common. */
export function serviceLabel(name: string, labels: ScopeLabels = {}): string {
  const own = distinguishingScope(labels);
  return `${own.namespace && `${own.namespace}/`}${name || 'unknown'}${own.environment && ` in ${own.environment}`}`;
}
