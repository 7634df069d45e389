// What is different between two traces, operation by operation.
import { criticalPath } from '../trace/critical.ts';
import { nameOf, serviceOf, type Trace } from '../trace/outline.ts';
import { type Group, groupsOf } from '../trace/statistics.tsx';

export interface Side {
  spans: number;
  errors: number;
  own: number;
  /** How long the trace waited for it. */
  critical: number;
}

export interface Change {
  service: string;
  name: string;
  before: Side;
  after: Side;
  /** How much longer the second trace waited for it, in nanoseconds. */
  longer: number;
}

const NOTHING: Side = { spans: 0, errors: 0, own: 0, critical: 0 };

/** Every operation of either trace; first what explains most of the difference in duration. */
export function changesOf(before: Trace, after: Trace): Change[] {
  const changes = new Map<string, Change>();
  const add = (trace: Trace, side: 'before' | 'after') => {
    for (const group of groupsOf(trace, criticalPath(trace), true)) {
      const [service, name] = namesOf(trace, group);
      const key = JSON.stringify([service, name]);
      const change = changes.get(key) ?? { service, name, before: NOTHING, after: NOTHING, longer: 0 };
      const { spans, errors, own, critical } = group;
      change[side] = { spans, errors, own, critical };
      change.longer = change.after.critical - change.before.critical;
      changes.set(key, change);
    }
  };
  add(before, 'before');
  add(after, 'after');
  return [...changes.values()].sort((a, b) => Math.abs(b.longer) - Math.abs(a.longer));
}

const namesOf = (trace: Trace, { service, name = 0 }: Group): [string, string] => [
  trace.services[service] || 'unknown service',
  trace.names[name] || '(no name)',
];

/** The ID of the operation's span with the most own time, if the trace has one. */
export function findSpanOf(trace: Trace, { service, name }: Change): string | undefined {
  let found = -1;
  for (let at = 0; at < trace.count; at++) {
    const isLonger = (trace.own[at] ?? 0) > (trace.own[found] ?? -1);
    if (isLonger && nameOf(trace, at) === name && serviceOf(trace, at) === service) found = at;
  }
  return trace.ids[found];
}

/** What happened to an operation, in a word. */
export function verdict({ before, after }: Change): '' | 'new' | 'missing' | 'more calls' | 'fewer calls' {
  if (before.spans === 0) return 'new';
  if (after.spans === 0) return 'missing';
  if (after.spans > before.spans) return 'more calls';
  return after.spans < before.spans ? 'fewer calls' : '';
}
