// The result of one query of a board: a chart, or the newest traces.
import { useMemo } from 'preact/hooks';
import { newestTraces } from '../api.ts';
import { Chart } from '../chart/chart.tsx';
import { DocumentTable } from '../documents/table.tsx';
import { useLoad } from '../load.ts';
import { href, setRange } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import { drawingOf } from '../search/drawing.ts';
import { Heatmap } from '../search/heatmap.tsx';
import { loadMetrics, VALUE } from '../search/series.ts';
import { dark } from '../settings.ts';
import { ServiceName, Skeleton } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { countComplete, duration, fixedRange, type Span } from '../time.ts';
import { metricsCalls } from '../traceql/metrics.ts';
import { When } from '../when.tsx';

const HEIGHT = 200;
const TRACES = 6;
const NOTHING = <p class="faint">No data in this time range.</p>;

interface Props {
  query: string;
  range: Span;
}

export function PanelResult(props: Props) {
  return metricsCalls(props.query).length > 0 ? <MetricsPanel {...props} /> : <TracesPanel {...props} />;
}

function MetricsPanel({ query, range }: Props) {
  const { value: result, error } = useLoad(range, signal => loadMetrics(query, range, null, signal), {
    refresh: false,
  });
  const drawing = useMemo(
    () => result && drawingOf(result, result.columns.at(-1) ?? VALUE, null, dark.value),
    [result, dark.value],
  );
  if (error) return <Failure error={error} />;
  if (!result || !drawing) return <Skeleton height={HEIGHT} />;
  const { show, exemplars } = drawing;
  return (
    <>
      <Lacking of={result} />
      {result.series.length === 0 ? (
        NOTHING
      ) : 'heat' in drawing ? (
        <Heatmap
          heat={drawing.heat}
          height={HEIGHT}
          onBox={box => box && setRange(fixedRange(box))}
          {...{ show, exemplars }}
        />
      ) : (
        <Chart
          times={drawing.times}
          lines={drawing.lines}
          complete={countComplete(drawing.times, 0, result.now)}
          height={HEIGHT}
          {...{ show, exemplars }}
        />
      )}
    </>
  );
}

function TracesPanel({ query, range }: Props) {
  const { value, error } = useLoad(
    range,
    signal => newestTraces({ q: query, ...scopeQuery() }, TRACES, range, signal),
    { refresh: false },
  );
  if (error) return <Failure error={error} />;
  if (!value) return <Skeleton height={HEIGHT} />;
  const rows = value.traces.map(
    ({ traceID, rootServiceName = '', rootTraceName, durationMs = 0, ...trace }) => ({
      Start: <When at={Number(trace.startTimeUnixNano) / 1e6} />,
      Trace: (
        <a href={href(`trace/${traceID.padStart(32, '0')}`)}>
          <ServiceName name={rootServiceName} plain /> {rootTraceName || 'root span not received'}
        </a>
      ),
      Duration: durationMs === 0 ? '<1 ms' : duration(durationMs * 1e6),
    }),
  );
  return (
    <>
      <Lacking of={value} />
      {rows.length === 0 ? NOTHING : <DocumentTable rows={rows} />}
    </>
  );
}
