// Failures over time, of one group or of all.
import { useMemo } from 'preact/hooks';
import { Chart } from '../chart/chart.tsx';
import { alignEarlier, useEarlier } from '../chart/options.tsx';
import type { KeptQuery } from '../documents/keep.tsx';
import { keptSpans } from '../documents/queries.ts';
import type { ErrorGroupSummary, ErrorsResponse } from '../generated/api.ts';
import { figureIn, NONE } from '../route.ts';
import { Failure, Lacking } from '../shell/notices.tsx';
import { countComplete, duration, short } from '../time.ts';
import { narrow } from '../traceql/conditions.ts';
import { ofService, pipe } from '../traceql/syntax.ts';
import { filterInAddress, loadErrorGroups } from './groups.ts';

const COUNT = 'count_over_time()';
const KEPT_GROUPS_MAX = 5;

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

/** TraceQL cannot tell where a failure began, so it is exact only for the spans of a group. */
function keptQuery(found: ErrorsResponse, group: ErrorGroupSummary | undefined): KeptQuery {
  if (group) return keptSpans(group.spans ?? figureIn(found, group.query), COUNT);
  const { service, peer, q = '' } = filterInAddress();
  if (peer) {
    const groups = found.groups.slice(0, KEPT_GROUPS_MAX).map(({ query }) => `(${query})`);
    return { query: pipe(groups.join(' || '), COUNT), substitute: 'Failed spans of the first groups' };
  }
  const own = service ? [ofService(service === NONE ? '' : service)] : [];
  return { query: pipe(narrow(q, 'status = error', ...own), COUNT), substitute: 'Failed spans' };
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
        kept={keptQuery(found, group)}
      />
      {error && <Failure error={error} />}
      <Lacking of={before} />
    </div>
  );
}
