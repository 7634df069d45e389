// How long the messages of a queue wait, from the end of the producer's span to the start of the consumer's.
import { useMemo } from 'preact/hooks';
import { textOf } from '../api.ts';
import { Chart } from '../chart/chart.tsx';
import { seriesColour } from '../colours.ts';
import { useLoad } from '../load.ts';
import { formatLatency } from '../map/format.ts';
import { queryMatrix, queryVector } from '../prometheus.ts';
import { incompleteOf, labelOf, queryInstant } from '../search/metrics.ts';
import { dark } from '../settings.ts';
import { Card, Stat } from '../shell/components.tsx';
import { CALLER_FIELD, escapeRegex, SERVICE_FIELD } from '../traceql/compose.ts';
import { quote } from '../traceql/syntax.ts';
import { chartStepOf } from './figures.ts';
import type { Subject } from './subject.ts';
import { LoadState } from './table.tsx';

const LAG = 'traces_service_graph_request_messaging_system_seconds';
const EDGES_MAX = 8;

/** The span metrics count the wait on the edge from the producer if both share a trace, or else from the queue. */
async function loadLag({ name: queue, consumer_filter: filter, range }: Subject, signal: AbortSignal) {
  const { series, ...status } = await queryInstant(
    `{ ${filter} } | count_over_time() by (${SERVICE_FIELD}, ${CALLER_FIELD}) | topk(${EDGES_MAX})`,
    range,
    signal,
  );
  const clientsByConsumer = new Map<string, Set<string>>();
  for (const { labels } of series) {
    const [consumer, parent] = [
      textOf(labelOf(labels, SERVICE_FIELD)),
      textOf(labelOf(labels, CALLER_FIELD)),
    ];
    const client = parent && parent !== consumer ? parent : queue;
    clientsByConsumer.set(consumer, (clientsByConsumer.get(consumer) ?? new Set<string>()).add(client));
  }
  const loads = [...clientsByConsumer].map(async ([consumer, clients]) => {
    const matchers = `{server=${quote(consumer)}, client=~${quote([...clients].map(escapeRegex).join('|'))}}`;
    const query = (window: string) =>
      `sum(increase(${LAG}_sum${matchers}${window})) / (sum(increase(${LAG}_count${matchers}${window})) > 0)`;
    const [whole, history] = await Promise.all([
      queryVector(query, range, signal),
      queryMatrix(query, range, chartStepOf(range), signal),
    ]);
    const {
      times,
      series: [{ values = [] } = {}],
    } = history;
    return { consumer, mean: whole.samples[0]?.value ?? NaN, times, values, warning: whole.message };
  });
  const consumers = (await Promise.all(loads)).filter(({ mean }) => !Number.isNaN(mean));
  return { ...incompleteOf(status), consumers, isTruncated: series.length === EDGES_MAX };
}

export function LagCard({ subject }: { subject: Subject }) {
  const load = useLoad(subject, signal => loadLag(subject, signal), { refresh: false });
  const consumers = load.value?.consumers ?? [];
  const lines = useMemo(
    () =>
      consumers.map(({ consumer, values }, at) => ({
        name: consumer,
        colour: seriesColour(at, dark.value),
        values,
      })),
    [load.value, dark.value],
  );
  const warning = consumers.find(each => each.warning)?.warning;
  const hint = `the mean wait of messages per consumer${load.value?.isTruncated ? ', for the busiest' : ''}`;
  return (
    <Card title="Lag" hint={hint} class="service-lag">
      <LoadState
        load={load}
        none={
          consumers.length === 0 &&
          'The lag is known if a consumer’s span is a child of the producer’s, or links to it.'
        }
      />
      {consumers[0] && (
        <>
          <div class="stats">
            {consumers.map(({ consumer, mean, values }) => (
              <Stat
                key={consumer}
                label={consumer}
                value={formatLatency(values.findLast(Number.isFinite) ?? NaN)}
                hint={`latest; ${formatLatency(mean)} over the range`}
              />
            ))}
          </div>
          <Chart times={consumers[0].times} lines={lines} show={formatLatency} least={0.01} />
          {warning && <small>Note: {warning}.</small>}
        </>
      )}
    </Card>
  );
}
