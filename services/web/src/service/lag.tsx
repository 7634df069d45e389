// How long the messages of a queue wait, from the end of the producer's span to the start of the consumer's.
import { useMemo } from 'preact/hooks';
import { Chart } from '../chart/chart.tsx';
import { alignEarlier } from '../chart/options.tsx';
import { seriesColour } from '../colours.ts';
import { keptSpans } from '../documents/queries.ts';
import { formatLatency, formatMillis } from '../map/format.ts';
import { idOf } from '../map/graph.ts';
import { NodeName } from '../map/node-name.tsx';
import { serviceLabel } from '../scope.ts';
import { dark } from '../settings.ts';
import { Card, Stat } from '../shell/components.tsx';
import type { ComparedHistories } from './history.ts';
import { figureOf, type Subject } from './subject.ts';
import { LoadState } from './table.tsx';

const CONSUMERS_MAX = 8;

/** The latencies of a consumer leave out the wait, so they look normal while it lags. */
export function LagNotice({ subject: { lag, incoming } }: { subject: Subject }) {
  if (!lag) return null;
  return (
    <output class="notice" aria-label="Lag">
      <span>
        <b>Its messages wait {formatMillis(lag.after_ms)}</b>, up from {formatMillis(lag.before_ms)} (p90).
        The latencies below do not include that.
      </span>
      {incoming.map(({ from }) => from.kind === 'queue' && <NodeName key={idOf(from)} node={from} />)}
    </output>
  );
}

export function LagCard({ subject, histories }: { subject: Subject; histories: ComparedHistories }) {
  const { times = [], complete, consumers: all = [] } = histories.value?.byId.get(subject.id) ?? {};
  const consumers = all.slice(0, CONSUMERS_MAX);
  const before = histories.earlier?.byId.get(subject.id);
  const lines = useMemo(
    () =>
      consumers.map((consumer, at) => ({
        name: serviceLabel(consumer.name, consumer),
        colour: seriesColour(at, dark.value),
        values: consumer.lag,
        earlier:
          histories.earlier &&
          alignEarlier(
            times,
            before?.times,
            before?.consumers.find(each => idOf(each) === idOf(consumer))?.lag,
          ),
      })),
    [histories.value, histories.earlier, dark.value],
  );
  const [busiest] = subject.outgoing.toSorted((a, b) => b.requests - a.requests);
  const kept = busiest && {
    ...keptSpans(figureOf(subject, busiest.filter), 'rate()'),
    substitute: `Messages per second to ${busiest.to.name}`,
  };
  const hint = `the mean wait of messages per consumer${all.length > CONSUMERS_MAX ? ', for the busiest' : ''}`;
  return (
    <Card title="Lag" hint={hint} class="service-lag">
      <LoadState
        load={histories}
        none={
          consumers.length === 0 &&
          'The lag is known if a consumer’s span is a child of the producer’s, or links to it.'
        }
      />
      {consumers[0] && (
        <>
          <div class="stats">
            {consumers.map(consumer => (
              <Stat
                key={idOf(consumer)}
                label={serviceLabel(consumer.name, consumer)}
                value={formatLatency(consumer.lag.findLast(Number.isFinite) ?? NaN)}
                hint={`latest; ${formatMillis(consumer.mean_ms)} over the range`}
              />
            ))}
          </div>
          <Chart
            times={times}
            complete={complete}
            lines={lines}
            show={formatLatency}
            least={0.01}
            kept={kept}
          />
          {consumers.some(({ sampled }) => sampled) && (
            <small>Where the producer is in another trace, this is an estimate from a sample.</small>
          )}
        </>
      )}
    </Card>
  );
}
