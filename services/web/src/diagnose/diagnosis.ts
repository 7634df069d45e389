// What `/api/diagnose` answers, and how it is worded.
import { type Incomplete, json, seconds } from '../api.ts';
import { duration, percent, type Span, short } from '../time.ts';

export type Unit = 'ms' | 'rate' | 'per_minute';

export interface SpanReference {
  trace_id: string;
  span_id?: string;
}

/** The figure that a cause changed, at the endpoint where users notice it. */
export interface Affected {
  service: string;
  operation: string;
  figure: string;
  unit: Unit;
  from: number | null;
  to: number | null;
  requests: number;
}

export interface FigureSeries {
  figure: string;
  unit: Unit;
  start: string;
  step_seconds: number;
  values: (number | null)[];
  baseline: number | null;
  onset: string | null;
}

/** A value that the affected spans have more often than others. */
export interface CommonValue {
  attribute: string;
  value: string;
  lift: number;
  on?: 'span' | 'request' | 'trace';
  service?: string;
  from_share?: number;
  to_share?: number;
}

/** The optional fields are also absent if a querier of an older release answers. */
export interface Cause {
  service: string;
  kind: string;
  about?: 'latency' | 'errors' | 'traffic';
  operation: string;
  caller: string;
  callee?: string;
  queue?: string;
  summary?: string;
  since?: string;
  exception?: string;
  status?: string;
  message?: string;
  share: number;
  /** Each millisecond or failure counts for one cause only. */
  exclusive_share?: number;
  exclusive_ms_per_request?: number;
  /** How it was and is, in words. */
  change: string;
  affected?: Affected;
  series?: FigureSeries;
  only: CommonValue[];
  /** Whether the first two of `only` are needed together. */
  combination?: boolean;
  slow_span?: string;
  timeout_ms?: number;
  retried?: boolean;
  release?: { service: string; version: string; previous_version?: string | null; since: string };
  query?: string;
  examples?: { bad?: SpanReference; normal?: SpanReference };
  slow_traces: string[];
  normal_traces: string[];
}

export interface Diagnosis extends Incomplete {
  changed: { since: string; until: string; requests: number };
  causes: Cause[];
  verdict: string;
  /** Set if no spans arrive any more. */
  silent_since?: string;
  series?: FigureSeries | null;
}

/** The requests that the question is about. */
export interface Subject {
  service?: string | undefined;
  q?: string | undefined;
  about?: string | undefined;
}

export function diagnose(subject: Subject, range: Span, signal: AbortSignal): Promise<Diagnosis> {
  return json('api/diagnose', { ...subject, ...seconds(range) }, { signal });
}

/** Names a cause in a link. Its place in the list would not do, as that changes with the data. */
export function causeKey({ kind, service, operation, caller }: Cause): string {
  return [kind, service, operation, caller].filter(Boolean).join('|');
}

/** For each kind of cause, its label and what it says of a service. */
const KINDS: Record<string, [label: string, predicate: string]> = {
  own_time: ['Slow', 'got slower'],
  call: ['Slow calls', 'answers more slowly'],
  more_calls: ['More calls', 'is called more often'],
  mix: ['Heavier requests', 'gets heavier requests'],
  error: ['Failing', 'is failing'],
  queue: ['Queue lag', 'lags behind its queue'],
  wait: ['Waiting', 'waits before its calls'],
  traffic: ['Less traffic', 'lost traffic'],
};
const HEADLINE_CAUSES_MAX = 3;

export const kindLabel = ({ kind }: Cause) => KINDS[kind]?.[0] ?? kind;

/** The verdict in one line. With causes, the server's repeats their summaries, which are shown below it. */
export function headline({ causes, verdict }: Diagnosis): string {
  if (causes.length === 0) return sentence(verdict.charAt(0).toUpperCase() + verdict.slice(1));
  const all = [...new Set(causes.map(({ service, kind }) => `${service} ${KINDS[kind]?.[1] ?? 'changed'}`))];
  const clauses = all.slice(0, HEADLINE_CAUSES_MAX);
  if (all.length > clauses.length) clauses.push(`${all.length - clauses.length} more`);
  return new Intl.ListFormat('en').format(clauses);
}

export const toneOf = ({ kind }: Cause) => (kind === 'error' || kind === 'traffic' ? 'bad' : 'warn');

export function figureLabel(figure: string): string {
  return { error_rate: 'error rate', per_minute: 'requests' }[figure] ?? figure;
}

export function formatFigure(value: number | null | undefined, unit: Unit): string {
  if (value == null) return '–';
  if (unit === 'ms') return duration(value * 1e6);
  return unit === 'rate' ? percent(value) : `${short(value)}/min`;
}

/** `41 ms → 180 ms` */
export function formatChange({ from, to, unit }: Affected): string {
  return `${formatFigure(from, unit)} → ${formatFigure(to, unit)}`;
}

const SHARE_OF = { latency: 'added time', errors: 'added failures', traffic: 'lost requests' };

/** `80% of the added time`. A queue delays no request, so its cause has no share. */
export function formatShare({ about, exclusive_share: share, kind }: Cause): string {
  return about && share !== undefined && kind !== 'queue'
    ? `${percent(share)} of the ${SHARE_OF[about]}`
    : '';
}

/** A text of the server as a sentence. Its first letter stays as it is, since it may begin a name. */
export function sentence(text: string): string {
  return text
    .replaceAll(' -> ', ' → ')
    .replace(/(\d) %/g, '$1%')
    .replace(/(?<![.!?])$/, '.');
}

export function examplesOf({ examples, slow_traces: [slow], normal_traces: [normal] }: Cause) {
  const wholeTrace = (id: string | undefined): SpanReference | undefined =>
    id ? { trace_id: id } : undefined;
  return { bad: examples?.bad ?? wholeTrace(slow), normal: examples?.normal ?? wholeTrace(normal) };
}
