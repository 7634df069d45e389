// Failures, grouped by where they began; new and rising groups first.
import { useEffect, useRef } from 'preact/hooks';
import { ChartOptions } from '../chart/options.tsx';
import { Spark } from '../chart/spark.tsx';
import type { ErrorGroupSummary, ErrorsResponse } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { MuteButton, MuteNotice } from '../mutes/button.tsx';
import { change, figureHref, figureIn, href, place } from '../route.ts';
import { environmentOf, scopeOf } from '../scope.ts';
import {
  Badge,
  Button,
  Card,
  Fact,
  PageHeader,
  ServiceName,
  SkeletonCard,
  Stat,
} from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { Empty, EmptyCard, EstimateNotice, Failure, Lacking } from '../shell/notices.tsx';
import { completeValues, exactCount, short } from '../time.ts';
import { LogsButton } from '../trace/logs-button.tsx';
import { ExampleLinks } from '../trace/span/outbound-links.tsx';
import { Since } from '../when.tsx';
import { Affected } from './affected.tsx';
import { FailureChart } from './chart.tsx';
import { filterInAddress, isGrowing, loadErrorGroups, TREND_TONES, titleOf } from './groups.ts';

export function ErrorsPage() {
  const range = useRange();
  const filter = filterInAddress();
  const { service, peer, q } = filter;
  const load = useLoad(JSON.stringify([filter, range]), signal => loadErrorGroups(filter, range, signal));
  const subtitle = (
    <>
      Failures {service && <>of {<b>{service}</b>} </>}
      {peer && <>of calls to {<b>{peer}</b>} </>}
      {q && <>that match {<code>{q}</code>} </>}grouped by where they began
    </>
  );
  return (
    <div class="page">
      <PageHeader title="Errors" subtitle={subtitle}>
        {(service || peer || q) && (
          <Button onClick={() => change({ service: undefined, peer: undefined, q: undefined })}>
            Show all errors
          </Button>
        )}
        <a href={href('failure-rules')}>Failure rules</a>
        <ChartOptions />
      </PageHeader>
      {load.error && <Failure error={load.error} />}
      <Lacking of={load.value} />
      <EstimateNotice when={load.value?.estimated} />
      {load.loading && !load.value && <SkeletonCard lines={6} />}
      {load.value?.groups.length === 0 && (
        <EmptyCard
          title={
            load.value.suggestion
              ? 'No spans'
              : load.value.status
                ? 'No errors in the data that is left'
                : 'No errors in this time range'
          }
        >
          <p class="faint">{load.value.suggestion ?? 'Spans count here if their status is error.'}</p>
        </EmptyCard>
      )}
      {load.value && load.value.groups.length > 0 && <Groups found={load.value} />}
    </div>
  );
}

function Groups({ found }: { found: ErrorsResponse }) {
  const { groups, total, groups_total: groupsTotal } = found;
  const filter = place.value.query.get('filter') ?? '';
  const words = filter.toLowerCase().split(/\s+/);
  const shown = groups.filter(({ service, operation, peer, exception_type, message, frames }) => {
    const text = [service, operation, peer, exception_type, message, ...frames].join(' ').toLowerCase();
    return words.every(word => text.includes(word));
  });
  const withTrend = (trend: string) => groups.filter(group => group.trend === trend && !group.mute).length;
  const muted = groups.filter(group => group.mute).length;
  const search = (
    <input
      type="search"
      aria-label="Filter error groups"
      placeholder="Filter"
      value={filter}
      onInput={event => change({ filter: event.currentTarget.value }, true)}
    />
  );
  return (
    <>
      <Card class="error-overview">
        <div class="stats">
          <Stat label="Failures" value={exactCount(total)} />
          <Stat label="Groups" value={exactCount(groupsTotal)} />
          <Stat label="New" value={withTrend('new')} tone={withTrend('new') ? 'bad' : 'neutral'} />
          <Stat label="Rising" value={withTrend('rising')} tone={withTrend('rising') ? 'warn' : 'neutral'} />
          {muted > 0 && <Stat label="Muted" value={muted} />}
        </div>
        <FailureChart found={found} height={130} />
      </Card>
      <Card
        title="Error groups"
        hint={groupsTotal > groups.length && `the first ${groups.length} of ${exactCount(groupsTotal)}`}
        actions={search}
        flush
      >
        {shown.length === 0 && <Empty title="No group matches" />}
        <GroupList groups={shown} found={found} />
      </Card>
    </>
  );
}

/** The group that the address names is open. */
export function GroupList({ groups, found }: { groups: ErrorGroupSummary[]; found: ErrorsResponse }) {
  const open = place.value.query.get('group');
  return (
    <ul class="item-list">
      {groups.map(group => (
        <li key={group.id}>
          <GroupSummary group={group} found={found} isOpen={group.id === open} />
          {group.id === open && <GroupDetails group={group} found={found} />}
        </li>
      ))}
    </ul>
  );
}

function GroupSummary(props: { group: ErrorGroupSummary; found: ErrorsResponse; isOpen: boolean }) {
  const { group, found, isOpen } = props;
  const { id, service, operation, peer, exception_type: type, message, trend, series } = group;
  const button = useRef<HTMLButtonElement>(null);
  // A link may name a group far down the list. One that the viewer has just clicked stays where it is.
  useEffect(() => {
    if (isOpen && document.activeElement !== button.current)
      button.current?.scrollIntoView({ block: 'center' });
  }, [isOpen]);
  return (
    <Button
      ref={button}
      class="item error-summary"
      aria-expanded={isOpen}
      onClick={() => change({ group: isOpen ? undefined : id }, true)}
    >
      <Icon name={isOpen ? 'down' : 'right'} />
      <span class="item-text">
        <span class="row">
          <b class="cut">{titleOf(group)}</b>
          {group.ordinary ? (
            <Badge title="Occasional rejections such as 404s, which only the client takes for failures">
              ordinary
            </Badge>
          ) : (
            <Badge tone={group.mute ? 'neutral' : TREND_TONES[trend]}>{trend}</Badge>
          )}
          {group.mute && <Badge title={group.mute.comment}>muted</Badge>}
        </span>
        {type && message && <span class="cut">{message}</span>}
        <span class="row faint">
          <ServiceName name={service} scope={group} plain />
          <span class="cut">
            {operation}
            {peer && ` → ${peer}`}
            {group.frames[0] && ` · ${group.frames[0]}`}
          </span>
        </span>
      </span>
      <span class={isGrowing(group) ? 'item-spark wide bad' : 'item-spark wide'}>
        <Spark values={completeValues(series, found.start, found.step_seconds)} title="Failures over time" />
      </span>
      <b class="item-figure" title={`${exactCount(group.count)} failures`}>
        {short(group.count)}
      </b>
    </Button>
  );
}

function GroupDetails({ group, found }: { group: ErrorGroupSummary; found: ErrorsResponse }) {
  const { service, peer, versions, entry_points: entryPoints, examples } = group;
  const [example, ...others] = examples.map(({ trace_id: id, span_id: span }) => ({
    id,
    span,
    link: href(`trace/${id}`, { span }),
  }));
  const spans = group.spans ?? figureIn(found, group.query);
  const text = [group.exception_type, group.example_message].filter(Boolean).join(': ');
  return (
    <div class="error-details">
      <div class="toolbar">
        {example && (
          <a class="button primary" href={example.link}>
            Open an example
          </a>
        )}
        <a class="button" href={figureHref(spans)}>
          All failed spans
        </a>
        <a class="button" href={href('diagnose', { service, ...scopeOf(group), about: 'errors' })}>
          Diagnose
        </a>
        <LogsButton
          label="External logs"
          traceId={example?.id}
          service={service}
          from={Date.parse(group.first_seen)}
          to={Date.parse(group.last_seen)}
        />
        {example && (
          <ExampleLinks traceId={example.id} spanId={example.span} at={Date.parse(group.last_seen)} />
        )}
        {!group.mute && <MuteButton title="Mute this error" filter={{ error_group: group.id }} />}
      </div>
      {group.mute && <MuteNotice rule={group.mute} />}
      {text && <pre>{[text, ...group.frames].join('\n  at ')}</pre>}
      <FailureChart found={found} group={group} height={170} />
      <dl class="fact-list">
        <Fact label="Where">
          <ServiceName name={service} scope={group} /> {group.operation}
        </Fact>
        {peer && (
          <Fact label="Calls">
            <ServiceName name={peer} scope={environmentOf(group)} />
          </Fact>
        )}
        <Fact label="Failures">
          {exactCount(group.count)}, and {exactCount(group.baseline_count)} in the time before
        </Fact>
        <Fact label="First seen">
          <Since time={group.first_seen} />
        </Fact>
        <Fact label="Last seen">
          <Since time={group.last_seen} />
        </Fact>
        {versions.length > 0 && (
          <Fact label="Versions">
            {versions.map(each => (
              <div key={each.version}>
                {each.version} <small>× {exactCount(each.count)}</small>
              </div>
            ))}
          </Fact>
        )}
        {entryPoints.length > 0 && (
          <Fact label="Entry points">
            {entryPoints.map(each => (
              <div key={`${each.namespace}|${each.service}|${each.operation}`}>
                <ServiceName name={each.service} scope={each} /> {each.operation}{' '}
                <small>× {exactCount(each.count)}</small>
              </div>
            ))}
          </Fact>
        )}
        {others.length > 0 && (
          <Fact label="More examples">
            <span class="toolbar">
              {others.map(({ id, link }) => (
                <a key={link} href={link}>
                  <code>{id.slice(0, 8)}</code>
                </a>
              ))}
            </span>
          </Fact>
        )}
      </dl>
      <Affected query={spans.q} range={{ from: spans.start * 1e3, to: spans.end * 1e3 }} />
    </div>
  );
}
