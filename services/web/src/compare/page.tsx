// Two traces side by side: where the difference in time comes from.
import { useSignal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import type { ScopeLabels } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { go, href, place, tenant } from '../route.ts';
import { Badge, Button, Card, PageHeader, ServiceName, SkeletonCard } from '../shell/components.tsx';
import { Empty, Failure, Lacking } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { countOf, duration } from '../time.ts';
import { loadTrace, type Trace } from '../trace/outline.ts';
import { CompactWaterfall, type TimeScale, useTimeScale } from '../trace/preview.tsx';
import { type ServiceScopes, useServiceScopes } from '../trace/service-link.tsx';
import { asViewed, SkewNotice } from '../trace/skew-notice.tsx';
import { TraceSummary } from '../trace/summary.tsx';
import { type Change, changesOf, findSpanOf, verdict } from './changes.ts';

const SHOWN_MAX = 30;

export function ComparePage() {
  const [first = '', second = ''] = place.value.rest;
  const a = useLoad(`${tenant.value}|${first}`, abort => loadTrace(first, abort));
  const b = useLoad(`${tenant.value}|${second}`, abort => loadTrace(second, abort));
  const error = a.error ?? b.error;
  if (error) return <Failure error={error} />;
  if (!a.value || !b.value) return <SkeletonCard lines={12} />;
  return <Comparison loaded={[a.value, b.value]} />;
}

function Comparison({ loaded }: { loaded: [Trace, Trace] }) {
  const [before, after] = [asViewed(loaded[0]), asViewed(loaded[1])];
  const scale = useTimeScale();
  // The second trace is the one in question, so its scopes win.
  const scopes: ServiceScopes = new Map([
    ...(useServiceScopes(before) ?? []),
    ...(useServiceScopes(after) ?? []),
  ]);
  const changes = useMemo(() => changesOf(before, after), [before, after]);
  const largest = changes[0]?.longer ? changes[0] : undefined;
  const difference = after.duration - before.duration;
  const title =
    difference === 0
      ? 'Both take equally long'
      : `The second takes ${duration(Math.abs(difference))} ${difference > 0 ? 'longer' : 'less'}`;
  const skew = place.value.query.get('skew') ?? undefined;
  return (
    <div class="page">
      <PageHeader
        title={title}
        subtitle={`${duration(before.duration)} → ${duration(after.duration)}, both drawn on one time scale`}
      >
        <Button onClick={() => go(`compare/${after.id}/${before.id}`, { skew })}>Swap</Button>
      </PageHeader>
      <SkewNotice traces={loaded} />
      <div class="card-grid">
        <TraceCard title="First" trace={before} change={largest} scale={scale} />
        <TraceCard title="Second" trace={after} change={largest} scale={scale} />
      </div>
      <Changes changes={changes} scopes={scopes} longest={Math.max(before.duration, after.duration)} />
    </div>
  );
}

interface TraceCardProps {
  title: string;
  trace: Trace;
  /** The operation whose span is selected. */
  change: Change | undefined;
  scale: TimeScale;
}

function TraceCard({ title, trace, change, scale }: TraceCardProps) {
  const spanId = useMemo(() => change && findSpanOf(trace, change), [trace, change]);
  return (
    <Card title={title} actions={<a href={href(`trace/${trace.id}`)}>Open trace</a>} flush>
      <p class="trace-summary compare-summary faint">
        <TraceSummary trace={trace} />
      </p>
      <Lacking of={trace.incomplete} />
      <CompactWaterfall trace={trace} spanId={spanId} scale={scale} />
    </Card>
  );
}

function Changes({
  changes,
  scopes,
  longest,
}: {
  changes: Change[];
  scopes: ServiceScopes;
  longest: number;
}) {
  const all = useSignal(false);
  const telling = changes.filter(
    change =>
      verdict(change) ||
      change.before.errors !== change.after.errors ||
      Math.abs(change.longer) > longest / 100,
  );
  const shown = all.value ? changes.slice(0, 2_000) : telling.slice(0, SHOWN_MAX);
  const most = Math.max(1, Math.abs(changes[0]?.longer ?? 0));
  const showAll = !all.value && changes.length > shown.length && (
    <Button class="small" onClick={() => (all.value = true)}>
      Show all {countOf(changes.length, 'operation')}
    </Button>
  );
  return (
    <Card title="What changed" hint="by how long the trace waited for each operation" actions={showAll} flush>
      {shown.length === 0 ? (
        <Empty title="No notable difference">Both traces do the same, and take about as long for it.</Empty>
      ) : (
        <Table
          class="changes"
          columns={[
            'Operation',
            ['Critical path', 'number wide'],
            ['Difference', 'number'],
            ['', 'wide'],
            ['Spans', 'number'],
            ['Errors', 'number'],
          ]}
        >
          {shown.map(change => (
            <Row
              key={`${change.service}/${change.name}`}
              change={change}
              scope={scopes.get(change.service)}
              most={most}
            />
          ))}
        </Table>
      )}
    </Card>
  );
}

function Row({ change, scope, most }: { change: Change; scope: ScopeLabels | undefined; most: number }) {
  const { service, name, before, after, longer } = change;
  const word = verdict(change);
  const counts = (a: number, b: number) => (a === b ? String(a) : `${a} → ${b}`);
  return (
    <tr>
      <td class="compare-operation">
        <ServiceName name={service} scope={scope} /> {name}{' '}
        {word && <Badge tone={word === 'new' || word === 'more calls' ? 'warn' : 'neutral'}>{word}</Badge>}
      </td>
      <td class="number nowrap wide">
        {duration(before.critical)} <span class="faint">→</span> {duration(after.critical)}
      </td>
      <td class={longer > 0 ? 'number bad nowrap' : 'number nowrap'}>
        {longer > 0 ? '+' : longer < 0 ? '−' : ''}
        {duration(Math.abs(longer))}
      </td>
      <td class="compare-balance wide">
        <i
          class={longer > 0 ? 'longer' : 'shorter'}
          style={{ width: `${(Math.abs(longer) / most) * 50}%`, [longer > 0 ? 'left' : 'right']: '50%' }}
        />
      </td>
      <td class="number nowrap">{counts(before.spans, after.spans)}</td>
      <td class={after.errors > before.errors ? 'number bad nowrap' : 'number nowrap'}>
        {counts(before.errors, after.errors)}
      </td>
    </tr>
  );
}
