// What a name stands for: a service, or a database, queue or host that is known from the spans of its callers.
import { seconds } from '../api.ts';
import type { LinkedCount, TrafficUnit } from '../generated/api.ts';
import type { GraphNode } from '../map/graph.ts';
import { NONE } from '../route.ts';
import { scopeOf, scopeQuery } from '../scope.ts';
import { exactCount, type Span } from '../time.ts';
import { allOf, innermostCalls } from '../traceql/syntax.ts';

export type Subject = GraphNode & {
  /** The range in which it was found. */
  range: Span;
  /** The length of the period that was counted. */
  seconds: number;
};

/** Such as "1 message sent". */
export function countInUnit(count: number, unit: TrafficUnit): string {
  const plural = unit.replace('_', ' ');
  return `${exactCount(count)} ${Math.round(count) === 1 ? plural.replace(/s\b/, '') : plural}`;
}

/** The scope of a link to another page about it. */
export function linkScope(subject: Subject) {
  return { ...scopeOf(subject), ...(subject.kind !== 'service' && { namespace: undefined }) };
}

/** The scope of a request about it alone. A peer is seen by the services of the chosen namespace. */
export function exactScope({ kind, environment, namespace }: Subject) {
  return { environment: environment || NONE, ...(kind === 'service' && { namespace: namespace || NONE }) };
}

/** How a request names it. An empty name would mean all services. */
export const nameParameter = ({ name }: Subject) => name || NONE;

/** Its figures are counted in whole minutes. */
export const countedRange = ({ range: { from, to } }: Subject): Span => ({
  from: Math.floor(from / 6e4) * 6e4,
  to: Math.ceil(to / 6e4) * 6e4,
});

/** The spans of it that a filter selects, and that meet a further condition. */
export function figureOf(subject: Subject, filter: string, condition = ''): LinkedCount {
  const { environment = '', namespace = '' } = { ...scopeQuery(), ...definedScope(subject) };
  const q =
    subject.kind === 'database' ? innermostCalls(filter, condition) : `{ ${allOf(condition, filter)} }`;
  return { q, environment, namespace, ...seconds(countedRange(subject)) };
}

const definedScope = (subject: Subject) =>
  Object.fromEntries(Object.entries(linkScope(subject)).filter(([, name]) => name));
