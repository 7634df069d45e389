// Failures over time, of one group or of all.
import { useMemo } from 'preact/hooks';
import { Chart } from '../chart/chart.tsx';
import { alignEarlier, useEarlier } from '../chart/options.tsx';
import type { ErrorGroupSummary, ErrorsResponse } from '../generated/api.ts';
import { Failure, Lacking } from '../shell/notices.tsx';
import { countComplete, duration, short } from '../time.ts';
import { filterInAddress, loadErrorGroups } from './groups.ts';

const rangeOf = ({ start, end }: ErrorsResponse) => ({ from: Date.parse(start), to: Date.parse(end) });

/** The starts and ends of the steps in seconds, and their failures. */
function stepsOf(found: ErrorsResponse, only: ErrorGroupSummary | undefined) {
  const [{ from, to }, step] = [rangeOf(found), found.step_seconds];
  const groups = found.groups.filter(({ id }) => !only || id === only.id);
  const starts = Array.from(
    { length: Math.ceil((to - from) / 1e3 / step) },
    (_, at) => from / 1e3 + at * step,
  );
  const counts = starts.map((_, at) => groups.reduce((sum, { series }) => sum + (series[at] ?? 0), 0));
  return { starts, ends: starts.map(start => start + step), counts };
}

interface Props {
  found: ErrorsResponse;
  group?: ErrorGroupSummary;
  height: number;
}

export function FailureChart({ found, group, height }: Props) {
  const step = found.step_seconds;
  const { value: before, error } = useEarlier(found, rangeOf, (range, signal) =>
    loadErrorGroups({ ...filterInAddress(), ...(group && { service: group.service }) }, range, signal),
  );
  const current = useMemo(() => {
    const steps = stepsOf(found, group);
    // The end of the range may also cut the last step short.
    return {
      ...steps,
      complete: countComplete(
        steps.ends.filter(end => end * 1e3 <= rangeOf(found).to),
        0,
      ),
    };
  }, [found, group]);
  const lines = useMemo(() => {
    const line = { name: 'Failures', colour: 'var(--bad)', values: current.counts, filled: true };
    if (!before) return [line];
    const { ends, counts } = stepsOf(before, group);
    // With a suggestion, there were no spans, which is not the same as no failures.
    const perStep = before.suggestion ? [] : counts.map(count => (count * step) / before.step_seconds);
    return [{ ...line, earlier: alignEarlier(current.ends, ends, perStep) }];
  }, [current, before]);
  return (
    <div>
      <Chart
        title={`Failures per ${{ 60: 'minute', 3600: 'hour' }[step] ?? duration(step * 1e9)}`}
        times={current.starts}
        lines={lines}
        complete={current.complete}
        show={short}
        least={4}
        height={height}
      />
      {error && <Failure error={error} />}
      <Lacking of={before} />
    </div>
  );
}
