// All services with their figures, those that need attention first. Filters, order and page are in the address.
import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import { Spark } from '../chart/spark.tsx';
import type { CauseReport, ServiceHealth, ServiceHealthResponse } from '../generated/api.ts';
import { type Loaded, useLoad } from '../load.ts';
import { formatMillis } from '../map/format.ts';
import { serviceIdOf } from '../map/graph.ts';
import { change, countParameter, place } from '../route.ts';
import type { History } from '../service/history.ts';
import { Badge, Button, Card, ServiceName, Skeleton } from '../shell/components.tsx';
import { Empty, EstimateNotice, Failure, Lacking, Warning } from '../shell/notices.tsx';
import { exactCount, formatRate, percent, type Span } from '../time.ts';
import { OwnerFilter } from './owner-filter.tsx';
import { loadSparklines } from './services.ts';

type ServiceRow = ServiceHealth & {
  id: string;
  isCause: boolean;
};

const PAGE_SIZE = 25;

const descending = (figure: (row: ServiceRow) => number | null) => (a: ServiceRow, b: ServiceRow) =>
  (figure(b) || 0) - (figure(a) || 0);

const ORDERS = new Map([
  ['name', (a: ServiceRow, b: ServiceRow) => a.name.localeCompare(b.name)],
  ['requests', descending(row => row.requests)],
  ['errors', descending(row => row.failures / row.requests)],
  ['p50', descending(row => row.p50_ms)],
  ['p99', descending(row => row.p99_ms)],
]);

interface Props {
  range: Span;
  load: Loaded<ServiceHealthResponse>;
  /** What the diagnosis blames. */
  causes: CauseReport[];
}

export function ServiceList({ range, load: { value: found, error }, causes }: Props) {
  const { query } = place.value;
  const [filter, sort, owner] = [query.get('name') ?? '', query.get('sort') ?? '', query.get('owner') ?? ''];
  const services = found?.services;

  const rows = useMemo(() => {
    const words = filter.toLowerCase().split(/\s+/);
    const all = (services ?? [])
      .filter(service => !owner || service.owner === owner)
      .filter(service =>
        words.every(word => `${service.namespace ?? ''}/${service.name}`.toLowerCase().includes(word)),
      )
      .map(service => {
        const id = serviceIdOf(service.name, service);
        return { ...service, id, isCause: causes.some(cause => serviceIdOf(cause.service, cause) === id) };
      });
    const order = ORDERS.get(sort);
    return order ? all.sort(order) : all;
  }, [services, causes, filter, sort, owner]);

  const pages = Math.max(1, Math.ceil(rows.length / PAGE_SIZE));
  const page = countParameter('page', 1, pages);
  const shown = rows.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE);
  const shownNames = JSON.stringify(shown.map(({ name }) => name).sort());
  const charted = useMemo(() => shown, [services, shownNames]);
  const histories = useLoad(charted, signal => loadSparklines(charted, range, signal), { refresh: false });

  return (
    <Card
      title="Services"
      hint={
        services && `${filter || owner ? `${exactCount(rows.length)} of ` : ''}${exactCount(services.length)}`
      }
      actions={
        <>
          <OwnerFilter owners={(services ?? []).map(service => service.owner)} />
          <NameFilter filter={filter} />
        </>
      }
      flush
    >
      {error && <Failure error={error} />}
      <Lacking of={found} />
      <Warning of={found} />
      <EstimateNotice when={found?.estimated} />
      {!services && !error && <Skeleton lines={6} />}
      {services && rows.length === 0 && (
        <Empty title="No service matches">
          {found?.suggestion && <p class="faint">{found.suggestion}</p>}
        </Empty>
      )}
      {rows.length > 0 && (
        <table class="home-services">
          <thead>
            <tr>
              <Heading order="name" title="Service" />
              <Heading order="requests" title="Requests" />
              <Heading order="errors" title="Errors" />
              <Heading order="p50" title="p50" class="wide" />
              <Heading order="p99" title="p99" />
            </tr>
          </thead>
          <tbody>
            {shown.map(row => (
              <Row
                key={row.id}
                row={row}
                history={histories.value?.byId.get(row.id)}
                rate={formatRate(row.requests / (found?.seconds ?? 1))}
              />
            ))}
          </tbody>
        </table>
      )}
      {pages > 1 && <Pager page={page} pages={pages} />}
    </Card>
  );
}

function NameFilter({ filter }: { filter: string }) {
  return (
    <input
      type="search"
      aria-label="Filter services by name"
      placeholder="Filter by name"
      value={filter}
      onInput={event => change({ name: event.currentTarget.value, page: undefined }, true)}
    />
  );
}

function Heading({ order, title, class: extra }: { order: string; title: string; class?: string }) {
  const isSorted = place.value.query.get('sort') === order;
  const direction = order === 'name' ? 'ascending' : 'descending';
  return (
    <th class={extra} aria-sort={isSorted ? direction : undefined}>
      <Button onClick={() => change({ sort: isSorted ? undefined : order, page: undefined }, true)}>
        {title}
      </Button>
    </th>
  );
}

function Pager({ page, pages }: { page: number; pages: number }) {
  const turnTo = (next: number) => change({ page: String(next) }, true);
  return (
    <div class="toolbar home-pager">
      <span class="faint">
        Page {page} of {pages}
      </span>
      <Button disabled={page === 1} onClick={() => turnTo(page - 1)}>
        Previous
      </Button>
      <Button disabled={page === pages} onClick={() => turnTo(page + 1)}>
        Next
      </Button>
    </div>
  );
}

function Row(props: { row: ServiceRow; history: History | undefined; rate: string }) {
  const { row, history, rate } = props;
  const { name, requests, failures, slowdown, isCause } = row;
  const complete = (values: number[]) => values.slice(0, history?.complete || values.length);
  const failing = row.health === 'failing';
  const total = `${exactCount(requests)} ${row.unit}`;
  return (
    <tr>
      <td>
        <div class="home-service">
          <ServiceName name={name} scope={row} />
          {row.owner && <small class="faint cut wide">{row.owner}</small>}
          {isCause && <Badge tone="bad">likely cause</Badge>}
          {failing && <Badge tone="bad">failing</Badge>}
          {row.health === 'lagging' && <Badge tone="warn">lagging</Badge>}
          {slowdown && (
            <Badge
              tone="warn"
              title={`p90 ${formatMillis(slowdown.before_ms)} → ${formatMillis(slowdown.after_ms)}${describeComparison(slowdown.compared_days_ago)}`}
            >
              slower
            </Badge>
          )}
        </div>
      </td>
      <Figure value={rate} title={total}>
        {history && <Spark values={complete(history.rate)} title="Requests over time" />}
      </Figure>
      <Figure
        value={percent(failures / requests)}
        title={`${exactCount(failures)} of ${total} failed`}
        class={failing ? 'bad' : failures === 0 ? 'faint' : ''}
      >
        {history && (
          <Spark
            values={complete(history.errorRate).map(rate => rate || 0)}
            title="Error rate over time"
            least={0.05}
          />
        )}
      </Figure>
      <td class="wide">{formatMillis(row.p50_ms)}</td>
      <Figure value={formatMillis(row.p99_ms)} title="Of the whole range" class={slowdown ? 'warn' : ''}>
        {history && <Spark values={complete(history.p99)} title="p99 over time" />}
      </Figure>
    </tr>
  );
}

function Figure(props: { value: string; title: string; class?: string; children: ComponentChildren }) {
  return (
    <td>
      <div class={`home-figure ${props.class ?? ''}`}>
        <span title={props.title}>{props.value}</span>
        {props.children}
      </div>
    </td>
  );
}

function describeComparison(daysAgo: number | undefined): string {
  if (daysAgo === undefined) return '';
  return `, compared with the same time ${daysAgo === 1 ? 'yesterday' : 'last week'}`;
}
