// The texts and queries of alert rules.
import { metricsCalls } from '../traceql/metrics.ts';
import { nestedTokens, pipe, splitHints } from '../traceql/syntax.ts';

export const describeLabels = (labels: Record<string, string>) =>
  Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(', ');

/** The buckets of a heatmap would each be an alert, so a rule watches its upper edge. */
function withoutHistogram(query: string): string {
  const call = metricsCalls(query).find(({ name }) => name === 'histogram_over_time');
  if (!call) return query;
  return `${query.slice(0, call.start)}| quantile_over_time(${call.field}, .99)${query.slice(call.argumentsEnd)}`;
}

/** A search or the query of a chart as a first draft of a rule. */
export function withThreshold(query: string): string {
  if (query === '') return '';
  const [body, hints] = splitHints(
    withoutHistogram(metricsCalls(query).length > 0 ? query : pipe(query, 'count_over_time()')),
  );
  // Before the last function, `>` is about spans.
  const end = metricsCalls(body).at(-1)?.end ?? 0;
  const hasThreshold = nestedTokens(body).some(({ text, at }) => at >= end && /^([<>]=?|!?=)$/.test(text));
  return `${body}${hasThreshold ? '' : ' > 0'}${hints}`;
}
