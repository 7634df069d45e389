// A compact waterfall for other pages. A click on a span opens it on the trace page.
import { type Signal, signal, useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { hasStatus } from '../api.ts';
import { useLoad } from '../load.ts';
import { go, place, tenant } from '../route.ts';
import { Skeleton } from '../shell/components.tsx';
import { Empty, Failure } from '../shell/notices.tsx';
import { loadTrace, type Trace } from './outline.ts';
import { ROW, RULER } from './paint.ts';
import { shortenGaps, viewOf } from './view.ts';
import { Waterfall } from './waterfall.tsx';

const ROWS_MAX = 14;

/** The durations of the traces that are drawn on one time scale, by trace ID. */
export type TimeScale = Signal<Record<string, number>>;

/** Previews that are given the same scale are all drawn as wide as the longest of their traces. */
export const useTimeScale = (): TimeScale => useSignal({});

interface PreviewProps {
  /** The span that is selected and scrolled into view. */
  spanId?: string | undefined;
  scale?: TimeScale | undefined;
}

export function TracePreview({ traceId, ...props }: PreviewProps & { traceId: string }) {
  const load = useLoad(`${tenant.value}|${traceId}`, abort => loadTrace(traceId, abort), { refresh: false });
  if (hasStatus(load.error, 404)) return <Empty title="No such trace" />;
  if (load.error) return <Failure error={load.error} />;
  if (!load.value || load.loading) return <Skeleton lines={6} />;
  return (
    <>
      <CompactWaterfall trace={load.value} {...props} />
      {load.value.adjustment && <small class="trace-preview-note">Adjusted for clock skew</small>}
    </>
  );
}

export function CompactWaterfall({ trace, spanId, scale }: PreviewProps & { trace: Trace }) {
  const view = useMemo(() => viewOf(trace, signal(spanId?.padStart(16, '0'))), [trace, spanId]);
  useEffect(() => {
    if (!scale) return;
    scale.value = { ...scale.peek(), [trace.id]: trace.duration };
    return () => {
      const { [trace.id]: _, ...others } = scale.peek();
      scale.value = others;
    };
  }, [trace, scale]);
  const longest = Math.max(1, trace.duration, ...Object.values(scale?.value ?? {}));
  useEffect(() => {
    // Previews are compared by the lengths of their bars.
    shortenGaps(view, false);
    view.window.value = [0, longest];
  }, [view, longest]);
  return (
    <Waterfall
      view={view}
      height={RULER + Math.min(ROWS_MAX, view.rows.value.length) * ROW}
      onOpen={span =>
        go(`trace/${trace.id}`, { span: trace.ids[span], skew: place.value.query.get('skew') ?? undefined })
      }
    />
  );
}
