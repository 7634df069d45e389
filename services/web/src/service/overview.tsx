// Rate, errors and latency: each as one figure for the whole range, above its chart.
import { useMemo } from 'preact/hooks';
import { Chart, type Marker } from '../chart/chart.tsx';
import { alignEarlier } from '../chart/options.tsx';
import { KeepButtons } from '../documents/keep.tsx';
import { errorsQuery } from '../documents/queries.ts';
import { formatLatency, formatMillis } from '../map/format.ts';
import { errorRateOf, isFailing } from '../map/graph.ts';
import { FORMATS } from '../search/metrics.ts';
import { chartQuery } from '../search/views.ts';
import { Card, Skeleton, Stat } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { exactCount, formatRate, percent } from '../time.ts';
import type { ComparedHistories } from './history.ts';
import { countInUnit, figureOf, type Subject } from './subject.ts';

const CHART_HEIGHT = 150;

interface Props {
  subject: Subject;
  histories: ComparedHistories;
  markers?: Marker[];
}

export function Overview({ subject, histories, markers = [] }: Props) {
  const { requests, failures, percentiles, seconds, unit } = subject;
  const history = histories.value?.byId.get(subject.id);
  const errorColour = isFailing(subject) ? 'var(--bad)' : 'var(--faint)';
  const lines = useMemo(() => {
    if (!history) return undefined;
    const before = histories.earlier?.byId.get(subject.id);
    const series = (figure: 'rate' | 'errorRate' | 'p50' | 'p99') => ({
      values: history[figure],
      earlier: histories.earlier && alignEarlier(history.times, before?.times, before?.[figure]),
    });
    return {
      rate: [{ name: 'Rate', colour: 'var(--accent)', ...series('rate'), filled: true }],
      errors: [{ name: 'Errors', colour: errorColour, ...series('errorRate'), filled: true }],
      latency: [
        { name: 'p99', colour: 'var(--accent)', ...series('p99') },
        { name: 'p50', colour: 'var(--rest)', ...series('p50') },
      ],
    };
  }, [history, histories.earlier, errorColour]);
  const chart = (name: 'rate' | 'errors' | 'latency', show: (value: number) => string, least: number) =>
    history && lines ? (
      <Chart
        times={history.times}
        complete={history.complete}
        lines={lines[name]}
        height={CHART_HEIGHT}
        service={subject.kind === 'service' ? subject.name : undefined}
        {...{ show, least, markers }}
      />
    ) : (
      !histories.value && !histories.error && <Skeleton height={CHART_HEIGHT} />
    );
  const { q, environment, namespace } = figureOf(subject, subject.filter);
  const keep = (view: 'rate' | 'errors' | 'latency') => (
    <KeepButtons
      {...(view === 'errors' ? errorsQuery(q) : { query: chartQuery(q, view, []) })}
      scope={{ environment, namespace }}
    />
  );
  return (
    <>
      {histories.error && <Failure error={histories.error} />}
      <Lacking of={histories.value} />
      <div class="card-grid service-overview">
        <Card>
          <Stat label="Rate" value={formatRate(requests / seconds)} hint={countInUnit(requests, unit)} />
          {chart('rate', FORMATS.rate, 0.01)}
          {keep('rate')}
        </Card>
        <Card>
          <Stat
            label="Errors"
            value={percent(errorRateOf(subject))}
            hint={`${exactCount(failures)} failed`}
            tone={isFailing(subject) ? 'bad' : 'neutral'}
          />
          {chart('errors', percent, 0.05)}
          {keep('errors')}
        </Card>
        <Card>
          <div class="stats">
            <Stat label="p50" value={formatMillis(percentiles?.p50_ms)} hint="median latency" />
            <Stat label="p99" value={formatMillis(percentiles?.p99_ms)} hint="1% take longer" />
          </div>
          {chart('latency', formatLatency, 0.001)}
          {keep('latency')}
        </Card>
      </div>
    </>
  );
}
