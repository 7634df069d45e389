// What `/api/diagnose` answers, and how it is worded.
import { analysis } from '../api.ts';
import type {
  CauseImpact,
  CauseReport,
  CauseUnit,
  DiagnoseQuery,
  DiagnoseResponse,
  SpanReference,
} from '../generated/api.ts';
import { zone } from '../settings.ts';
import { duration, formatRate, inLocalTime, percent, type Span } from '../time.ts';

/** The requests that the question is about. */
export type Subject = {
  [Name in keyof Pick<DiagnoseQuery, 'service' | 'q' | 'slo' | 'about'>]: string | undefined;
};

export function diagnose(subject: Subject, range: Span, signal: AbortSignal): Promise<DiagnoseResponse> {
  return analysis('api/diagnose', subject, range, signal);
}

/** For the pages that name the causes, but do not show their evidence. */
export function diagnoseQuickly(range: Span, signal: AbortSignal): Promise<DiagnoseResponse> {
  return analysis('api/diagnose', { quick: true }, range, signal);
}

/** Names a cause in a link. Its place in the list would not do, as that changes with the data. */
export function causeKey(cause: CauseReport): string {
  const { kind, service, operation, caller, namespace, environment, ended, since } = cause;
  return [kind, service, operation, caller, namespace, environment, ended && since].filter(Boolean).join('|');
}

const KIND_LABELS: Record<string, string> = {
  own_time: 'Slow',
  call: 'Slow calls',
  more_calls: 'More calls',
  more_tokens: 'More tokens',
  mix: 'Heavier requests',
  error: 'Failing',
  queue: 'Queue lag',
  wait: 'Waiting',
  traffic: 'Less traffic',
};

export function kindLabel({ kind, ended, spans_missing }: CauseReport): string {
  if (ended) return 'Ended';
  return spans_missing ? 'Spans missing' : (KIND_LABELS[kind] ?? kind);
}

type Conclusion = Pick<DiagnoseResponse, 'causes' | 'headline' | 'verdict' | 'suggestion'>;

/** A name at the beginning keeps its case. */
function capitalise(text: string, [first]: CauseReport[]): string {
  const { service, namespace, caller, operation, affected } = first ?? {};
  const names = [service, namespace, caller, operation, affected?.service, affected?.operation];
  const startsWithName = names.some(name => name && text.startsWith(name));
  return sentence(startsWithName ? text : text.charAt(0).toUpperCase() + text.slice(1), first?.since);
}

/** Incidents that earlier releases recorded only have the verdict. */
export function headline({ causes, headline, verdict, suggestion }: Conclusion): string {
  return suggestion ?? capitalise(headline || verdict, causes);
}

/** The verdict, if it says more than the headline. */
export function verdictDetails({ causes, headline, verdict, suggestion }: Conclusion): string {
  if (suggestion || !headline || headline === verdict) return '';
  return capitalise(
    verdict.startsWith(`${headline}; `) ? verdict.slice(headline.length + 2) : verdict,
    causes,
  );
}

export function toneOf({ kind, ended }: CauseReport) {
  if (ended) return 'info';
  return kind === 'error' || kind === 'traffic' ? 'bad' : 'warn';
}

/** Whose figure it is, which is usually not the service of the cause: `p50 of frontend GET /cart`. */
export function impactLabel({ figure, service, operation }: CauseImpact): string {
  return `${figureLabel(figure)} of ${service} ${operation}`.trim();
}

/** `6 ms → 144 ms`, as measured in the service of the cause. */
export const formatOwnChange = ({ change }: CauseReport) => change.replace('->', '→').replaceAll(' %', '%');

export function figureLabel(figure: string): string {
  return (
    { error_rate: 'error rate', rejected_rate: 'rejected share', per_minute: 'requests' }[figure] ?? figure
  );
}

export function formatFigure(value: number | null | undefined, unit: CauseUnit): string {
  if (value == null) return '–';
  if (unit === 'ms') return duration(value * 1e6);
  return unit === 'rate' ? percent(value) : formatRate(value / 60);
}

/** `41 ms → 180 ms` */
export function formatChange({ from, to, unit }: CauseImpact): string {
  return `${formatFigure(from, unit)} → ${formatFigure(to, unit)}`;
}

const SHARE_OF = { latency: 'added time', errors: 'added failures', traffic: 'lost requests' };

/** `80% of the added time`. A queue delays no request, so its cause has no share. */
export function formatShare({ about, exclusive_share: share, kind }: CauseReport): string {
  return about && about !== 'tokens' && share !== undefined && kind !== 'queue'
    ? `${percent(share)} of the ${SHARE_OF[about]}`
    : '';
}

/**
 * A text of the server as a sentence, with its times in the viewer's zone. `near` is when it happened. Its
 * first letter stays as it is, since it may begin a name.
 */
export function sentence(text: string, near?: string): string {
  return (zone.value === 'utc' ? text : inLocalTime(text, near ? Date.parse(near) : Date.now()))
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
