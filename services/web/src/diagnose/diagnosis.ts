// What `/api/diagnose` answers, and how it is worded.
import { json, seconds } from '../api.ts';
import type {
  CauseImpact,
  CauseReport,
  CauseUnit,
  DiagnoseQuery,
  DiagnoseResponse,
  SpanReference,
} from '../generated/api.ts';
import { duration, percent, type Span, short } from '../time.ts';

/** The requests that the question is about. */
export type Subject = { [Name in keyof Pick<DiagnoseQuery, 'service' | 'q' | 'about'>]: string | undefined };

export function diagnose(subject: Subject, range: Span, signal: AbortSignal): Promise<DiagnoseResponse> {
  return json('api/diagnose', { ...subject, ...seconds(range) }, { signal });
}

/** Names a cause in a link. Its place in the list would not do, as that changes with the data. */
export function causeKey({ kind, service, operation, caller }: CauseReport): string {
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

export const kindLabel = ({ kind }: CauseReport) => KINDS[kind]?.[0] ?? kind;

/** The verdict in one line. With causes, the server's repeats their summaries, which are shown below it. */
export function headline({ causes, verdict }: DiagnoseResponse): string {
  if (causes.length === 0) return sentence(verdict.charAt(0).toUpperCase() + verdict.slice(1));
  const all = [...new Set(causes.map(({ service, kind }) => `${service} ${KINDS[kind]?.[1] ?? 'changed'}`))];
  const clauses = all.slice(0, HEADLINE_CAUSES_MAX);
  if (all.length > clauses.length) clauses.push(`${all.length - clauses.length} more`);
  return new Intl.ListFormat('en').format(clauses);
}

export const toneOf = ({ kind }: CauseReport) => (kind === 'error' || kind === 'traffic' ? 'bad' : 'warn');

export function figureLabel(figure: string): string {
  return { error_rate: 'error rate', per_minute: 'requests' }[figure] ?? figure;
}

export function formatFigure(value: number | null | undefined, unit: CauseUnit): string {
  if (value == null) return '–';
  if (unit === 'ms') return duration(value * 1e6);
  return unit === 'rate' ? percent(value) : `${short(value)}/min`;
}

/** `41 ms → 180 ms` */
export function formatChange({ from, to, unit }: CauseImpact): string {
  return `${formatFigure(from, unit)} → ${formatFigure(to, unit)}`;
}

const SHARE_OF = { latency: 'added time', errors: 'added failures', traffic: 'lost requests' };

/** `80% of the added time`. A queue delays no request, so its cause has no share. */
export function formatShare({ about, exclusive_share: share, kind }: CauseReport): string {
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

/** A span, or a whole trace. */
export type ExampleReference = Pick<SpanReference, 'trace_id'> & Partial<SpanReference>;

export function examplesOf({ examples, slow_traces: [slow], normal_traces: [normal] }: CauseReport) {
  const wholeTrace = (id: string | undefined): ExampleReference | undefined =>
    id ? { trace_id: id } : undefined;
  return { bad: examples?.bad ?? wholeTrace(slow), normal: examples?.normal ?? wholeTrace(normal) };
}
