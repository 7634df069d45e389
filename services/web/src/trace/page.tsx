// A trace: its timeline, logs, statistics, links and raw JSON.
import { useMemo } from 'preact/hooks';
import { hasStatus } from '../api.ts';
import { CompareWith } from '../compare/choose.tsx';
import { useLoad } from '../load.ts';
import { PinButton } from '../pins/button.tsx';
import { change, href, place, refreshed, tenant } from '../route.ts';
import { LlmUsageCard } from '../service/llm-usage.tsx';
import { Badge, Button, PageHeader, SkeletonCard, Tabs } from '../shell/components.tsx';
import { Copy } from '../shell/copy.tsx';
import { EmptyCard, Failure, Lacking } from '../shell/notices.tsx';
import { traceIdOf } from '../traceql/keys.ts';
import { ConflictNotice } from './conflict-notice.tsx';
import { FailureOrigin } from './failure-origin.tsx';
import { BACKLINKS_MAX, LinksTab, useBacklinks } from './links.tsx';
import { LogList, LogsTabLabel } from './log-list.tsx';
import { LogsButton } from './logs-button.tsx';
import { loadTrace, nameOf, serviceOf, type Trace } from './outline.ts';
import { Raw } from './raw.tsx';
import { RootServiceLink } from './service-link.tsx';
import { asViewed, SkewNotice } from './skew-notice.tsx';
import { Statistics } from './statistics.tsx';
import { TraceSummary } from './summary.tsx';
import { Timeline, TimelineControls } from './timeline.tsx';
import { callsIn, TraceTokens } from './tokens.tsx';
import { viewOf } from './view.ts';

const TABS = ['timeline', 'logs', 'statistics', 'links', 'json'] as const;

export function TracePage() {
  const id = place.value.rest[0] ?? '';
  const below = place.value.query.get('below') ?? undefined;
  return <TraceLoader key={`${tenant.value}|${id}|${below}`} id={id} below={below} />;
}

function TraceLoader({ id, below }: { id: string; below: string | undefined }) {
  const { value: trace, error } = useLoad(id, async abort =>
    loadTrace((await traceIdOf(id, abort)) ?? id, abort, {
      below,
      logs: 'true',
      errors: 'true',
      criticalPath: 'true',
    }),
  );
  if (hasStatus(error, 404) || trace?.count === 0) return <UnknownTrace id={id} />;
  if (error) return <Failure error={error} />;
  if (trace) return <LoadedTrace loaded={trace} isPart={below !== undefined} />;
  return <SkeletonCard lines={12} />;
}

function UnknownTrace({ id }: { id: string }) {
  return (
    <EmptyCard title="No such trace">
      <code class="wrap">{id}</code>
      <p>
        It may not have arrived yet, belong to another tenant, have expired, be deleted, or never have been
        sampled.
      </p>
      <Button onClick={() => refreshed.value++}>Look again</Button>
    </EmptyCard>
  );
}

function LoadedTrace({ loaded, isPart }: { loaded: Trace; isPart: boolean }) {
  const trace = asViewed(loaded);
  const view = useMemo(() => viewOf(trace), [trace]);
  const backlinks = useBacklinks(trace);
  const tab = TABS.find(name => name === place.value.query.get('tab')) ?? 'timeline';
  const { startedAt, duration } = loaded.adjustment?.recorded ?? loaded;
  const incoming = backlinks.value?.traces.length ?? 0;
  const links = (
    <>
      Links
      {trace.linking.length > 0 && (
        <Badge title="Spans that link to other traces">{trace.linking.length} out</Badge>
      )}
      {incoming > 0 && (
        <Badge title="Traces that link to this one">
          {incoming}
          {incoming === BACKLINKS_MAX && '+'} in
        </Badge>
      )}
    </>
  );
  return (
    <div class={tab === 'timeline' ? 'trace-page filled' : 'trace-page'}>
      <PageHeader
        title={
          <span class="trace-title" title={nameOf(trace, 0)}>
            <RootServiceLink trace={trace} /> {nameOf(trace, 0)}
          </span>
        }
        subtitle={
          <span class="trace-summary">
            <TraceSummary trace={trace} />
            <TraceTokens trace={trace} />
            <span class="nowrap">
              <code>{trace.id}</code> <Copy text={trace.id} title="Copy the trace ID" />
            </span>
            {isPart && <a href={href(`trace/${trace.id}`)}>Show the whole trace</a>}
          </span>
        }
      >
        <PinButton kind="trace" id={trace.id} />
        <LogsButton
          label="External logs"
          traceId={trace.id}
          service={serviceOf(trace, 0)}
          from={startedAt}
          to={startedAt + duration / 1e6}
        />
        <CompareWith trace={trace} />
      </PageHeader>
      <Lacking of={trace.incomplete} />
      <FailureOrigin trace={trace} />
      <ConflictNotice trace={trace} />
      <SkewNotice traces={[loaded]} />
      <div class="trace-controls">
        <Tabs
          label="Views of the trace"
          tabs={{
            timeline: 'Timeline',
            logs: <LogsTabLabel trace={trace} />,
            statistics: 'Statistics',
            links,
            json: 'JSON',
          }}
          selected={tab}
          onSelect={next => change({ tab: next === 'timeline' ? undefined : next }, true)}
        />
        {tab === 'timeline' && <TimelineControls view={view} />}
      </div>
      {tab === 'timeline' && <Timeline view={view} hasBacklinks={incoming > 0} />}
      {tab === 'logs' && <LogList view={view} />}
      {tab === 'statistics' && <LlmUsageCard {...callsIn(trace)} />}
      {tab === 'statistics' && <Statistics trace={trace} critical={view.critical} />}
      {tab === 'links' && <LinksTab trace={trace} backlinks={backlinks} />}
      {tab === 'json' && <Raw id={trace.id} />}
    </div>
  );
}
