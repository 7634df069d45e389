// Who sends how much, and whose instrumentation is broken.
import { useMemo } from 'preact/hooks';
import { analysis } from '../api.ts';
import { Chart } from '../chart/chart.tsx';
import { seriesColour } from '../colours.ts';
import type { UsageResponse } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { change, href, NONE, place, scopeKey } from '../route.ts';
import { ALL_SCOPES, scopeOf, serviceLabel } from '../scope.ts';
import { dark } from '../settings.ts';
import { Button, Card, Datalist, PageHeader, ServiceName, SkeletonCard, Stat } from '../shell/components.tsx';
import { EmptyCard, Failure, Lacking, Warning } from '../shell/notices.tsx';
import { bytes, countComplete, exactCount, short } from '../time.ts';
import { ofService, SERVICE_FIELD } from '../traceql/syntax.ts';
import { Findings } from './findings.tsx';
import { Stored } from './stored.tsx';
import { UsageTable } from './table.tsx';
import { bordersOf, changeOf, ratesOf, sizeOf } from './volume.ts';

const LINES_MAX = 5;

export function UsagePage() {
  const [range, service] = [useRange(), place.value.query.get('service') ?? ''];
  const quick = !place.value.query.has('thorough');
  const {
    value: found,
    error,
    loading,
  } = useLoad(JSON.stringify([service, range, quick]), signal =>
    analysis<UsageResponse>('api/usage', { ...(service && { service }), quick }, range, signal),
  );
  return (
    <div class="page">
      <PageHeader
        title={service ? `Usage of ${service === NONE ? 'spans without a service name' : service}` : 'Usage'}
        subtitle="What services send, as uncompressed OTLP, and what the bucket stores of it. ~ marks estimates."
      >
        <input
          type="search"
          aria-label="Only this service"
          placeholder="Only this service"
          list="usage-services"
          key={service}
          defaultValue={service}
          onChange={event => change({ service: event.currentTarget.value })}
        />
        <Datalist
          id="usage-services"
          values={[...new Set(found?.services.map(each => each.service || NONE))]}
        />
        {service && (
          <Button onClick={() => change({ service: undefined, ...ALL_SCOPES })}>All services</Button>
        )}
      </PageHeader>
      {error && <Failure error={error} />}
      <Lacking of={found} />
      <Warning of={found} />
      {loading && !found && <SkeletonCard lines={6} />}
      {found?.services_total === 0 && (
        <EmptyCard title="Nothing in this time range">
          <p class="faint">{found.suggestion}</p>
        </EmptyCard>
      )}
      {found && found.services_total > 0 && (
        <>
          <Overview found={found} service={service} />
          <Stored found={found} />
          <Tables found={found} />
          <Findings found={found} />
        </>
      )}
    </div>
  );
}

function Overview({ found, service }: { found: UsageResponse; service: string }) {
  const chart = useMemo(() => {
    const [borders, largest] = [bordersOf(found), found.services.slice(0, LINES_MAX)];
    const lines = largest.map((each, at) => ({
      name: serviceLabel(each.service, each),
      colour: seriesColour(at, dark.value),
      values: ratesOf(each, borders),
    }));
    const all = { name: 'All', colour: 'var(--text)', values: ratesOf(found, borders), filled: true };
    return {
      times: borders.slice(0, -1),
      lines: lines.length > 1 ? [all, ...lines] : lines,
      complete: countComplete(borders.slice(1), 0),
    };
  }, [found, dark.value]);
  const spans = service ? `{ ${ofService(service === NONE ? '' : service)} }` : '{ }';
  const kept = { query: `${spans} | rate() by (${SERVICE_FIELD})`, substitute: 'Spans per second' };
  const [trend, faults] = [changeOf(found), found.findings_total];
  const show = (
    <Button class="small" onClick={() => document.querySelector('.usage-findings')?.scrollIntoView()}>
      Show
    </Button>
  );
  return (
    <Card class="usage-overview">
      <div class="stats">
        <Stat label="Received" value={sizeOf(found)} hint={trend && `${trend} vs. previous period`} />
        <Stat label="Spans" value={exactCount(found.spans)} />
        <Stat
          label="Log records"
          value={exactCount(found.logs)}
          hint={found.filtered_logs > 0 && `and ~${exactCount(found.filtered_logs)} filtered out`}
        />
        <Stat label="Services" value={exactCount(found.services_total)} />
        <Stat
          label="Broken instrumentation"
          value={
            <span class="row">
              {exactCount(faults)} {faults > 0 && show}
            </span>
          }
          tone={faults ? 'warn' : 'neutral'}
        />
      </div>
      <Chart title="Bytes per second" {...chart} show={short} least={10} kept={kept} />
    </Card>
  );
}

function Tables({ found }: { found: UsageResponse }) {
  const services = found.services.map(item => ({
    key: scopeKey(item) + item.service,
    name: (
      <a class="cut" href={href('usage', { service: item.service || NONE, ...scopeOf(item) })}>
        <ServiceName name={item.service} scope={item} plain />
      </a>
    ),
    counts: [
      exactCount(item.spans),
      exactCount(item.logs),
      item.stored_bytes ? `~${bytes(item.stored_bytes)}` : '–',
    ],
    item,
  }));
  const operations = found.operations.map(item => ({
    key: JSON.stringify([scopeKey(item), item.service, item.operation]),
    name: <Name name={item.operation} senders={serviceLabel(item.service, item)} />,
    counts: [exactCount(item.spans), bytes(Math.round(item.bytes / item.spans))],
    item,
  }));
  const attributes = found.attributes.map(item => ({
    key: `${item.scope}.${item.key}`,
    name: <Name name={`${item.scope}.${item.key}`} senders={item.services.join(', ')} />,
    counts: [`~${short(item.count)}`, `~${bytes(Math.round(item.bytes / item.count))}`],
    item,
  }));
  return (
    <>
      <UsageTable
        title="Services"
        hint="spans and logs, with their resources"
        columns={['Spans', 'Logs', 'Stored']}
        rows={services}
        found={found}
      />
      <UsageTable
        title="Operations"
        hint="only their spans"
        columns={['Spans', 'Each']}
        rows={operations}
        found={found}
      />
      <UsageTable
        title="Attributes"
        hint="keys and values"
        columns={['Count', 'Each']}
        rows={attributes}
        found={found}
      />
    </>
  );
}

function Name({ name, senders }: { name: string; senders: string }) {
  return (
    <>
      <span class="cut" title={name}>
        {name}
      </span>
      <small class="cut" title={senders}>
        {senders}
      </small>
    </>
  );
}
