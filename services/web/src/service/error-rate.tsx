// The share of failed requests in a table.
import { errorRateOf } from '../map/graph.ts';
import { exactCount, percent } from '../time.ts';

export function ErrorRate({
  of,
  isFailing,
}: {
  of: { requests: number; failures: number };
  isFailing: boolean;
}) {
  const tone = of.failures === 0 ? 'faint' : isFailing ? 'bad' : '';
  return (
    <span class={tone} title={`${exactCount(of.failures)} of ${exactCount(of.requests)} failed`}>
      {percent(errorRateOf(of))}
    </span>
  );
}
