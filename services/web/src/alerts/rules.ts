// The texts and addresses of alert rules.
import { href } from '../route.ts';
import { metricsCalls } from '../traceql/metrics.ts';
import { nestedTokens, pipe, splitHints } from '../traceql/syntax.ts';

export const ruleHref = (name: string) => href(`alerts/${encodeURIComponent(name)}`);

export const describeLabels = (labels: Record<string, string>) =>
  Object.entries(labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(', ');

/** A search or the query of a chart as a first draft of a rule. */
export function withThreshold(query: string): string {
  if (query === '') return '';
  const [body, hints] = splitHints(metricsCalls(query).length > 0 ? query : pipe(query, 'count_over_time()'));
  const hasThreshold = nestedTokens(body).at(-1)?.text !== ')';
  return `${body}${hasThreshold ? '' : ' > 0'}${hints}`;
}
