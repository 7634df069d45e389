// Rate, errors and latency: each as one figure for the whole range, above its chart.
import { useMemo } from 'preact/hooks';
import type { Incomplete } from '../api.ts';
import { Chart, type Marker } from '../chart/chart.tsx';
import { type Loaded, useLoad } from '../load.ts';
import { formatLatency, formatRate } from '../map/format.ts';
import { errorRateOf, isFailing } from '../map/graph.ts';
import { exactCount, FORMATS, incompleteOf } from '../search/metrics.ts';
import { Card, Skeleton, Stat } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { percent } from '../time.ts';
import { type Figures, loadHistory } from './figures.ts';
import { countInUnit, type Subject } from './subject.ts';

const CHART_HEIGHT = 150;

interface Props {
  subject: Subject;
  totals: Loaded<Figures & Incomplete>;
  markers?: Marker[];
}

export function Overview({ subject, totals, markers = [] }: Props) {
  const { filter, range, unit } = subject;
  const load = useLoad(subject, signal => loadHistory(filter, range, signal), { refresh: false });
  const [figures, history] = [totals.value, load.value];
  const errorColour = isFailing(subject) ? 'var(--bad)' : 'var(--faint)';
  const lines = useMemo(
    () =>
      history && {
        rate: [{ name: 'Rate', colour: 'var(--accent)', values: history.rate, filled: true }],
        errors: [{ name: 'Errors', colour: errorColour, values: history.errorRate, filled: true }],
        latency: [
          { name: 'p99', colour: 'var(--accent)', values: history.p99 },
          { name: 'p50', colour: 'var(--rest)', values: history.p50 },
        ],
      },
    [history, errorColour],
  );
  const error = totals.error ?? load.error;
  if (error) return <Failure error={error} />;
  const chart = (name: 'rate' | 'errors' | 'latency', show: (value: number) => string, least: number) =>
    history && lines ? (
      <Chart times={history.times} lines={lines[name]} height={CHART_HEIGHT} {...{ show, least, markers }} />
    ) : (
      <Skeleton height={CHART_HEIGHT} />
    );
  const rate = figures && figures.requests / ((range.to - range.from) / 1e3);
  return (
    <>
      <Lacking of={incompleteOf(figures ?? {}, history ?? {})} />
      <div class="card-grid service-overview">
        <Card>
          <Stat
            label="Rate"
            value={rate === undefined ? '…' : formatRate(rate)}
            hint={figures && countInUnit(figures.requests, unit)}
          />
          {chart('rate', FORMATS.rate, 0.01)}
        </Card>
        <Card>
          <Stat
            label="Errors"
            value={figures ? percent(errorRateOf(figures)) : '…'}
            hint={figures && `${exactCount(figures.failures)} failed`}
            tone={isFailing(subject) ? 'bad' : 'neutral'}
          />
          {chart('errors', percent, 0.05)}
        </Card>
        <Card>
          <div class="stats">
            <Stat label="p50" value={figures ? formatLatency(figures.p50) : '…'} hint="median latency" />
            <Stat label="p99" value={figures ? formatLatency(figures.p99) : '…'} hint="1% take longer" />
          </div>
          {chart('latency', formatLatency, 0.001)}
        </Card>
      </div>
    </>
  );
}
