// Where the requests to an endpoint spend their time: one tree of the operations of many traces.
import { analysis } from '../api.ts';
import type { OperationNode, OperationTreeResponse, RequestSample } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { change, figureHref, place, serviceHref } from '../route.ts';
import { environmentOf } from '../scope.ts';
import { Button, Card, optionsOf, ServiceName } from '../shell/components.tsx';
import { duration, exactCount, percent } from '../time.ts';
import { allOf, equals, ofService } from '../traceql/syntax.ts';
import { exactScope, figureOf, nameParameter, type Subject } from './subject.ts';
import { LoadState, useRowLimit } from './table.tsx';

/** Deeper levels would leave no room for their names. */
const INDENTS_MAX = 10;
const FIRST_ROWS = 20;

const formatMs = (ms: number) => duration(ms * 1e6);

export function OperationTreeCard({ subject }: { subject: Subject }) {
  const { query } = place.value;
  const parameters = {
    service: nameParameter(subject),
    operation: query.get('endpoint') ?? undefined,
    slowest: query.has('slowest') ? 'true' : undefined,
    compare: query.has('before') ? 'true' : undefined,
    ...exactScope(subject),
  };
  const load = useLoad(
    JSON.stringify([parameters, subject.range]),
    signal => analysis<OperationTreeResponse>('api/operation-tree', parameters, subject.range, signal),
    { refresh: false },
  );
  const tree = load.value;
  return (
    <Card
      title="Where the time goes"
      hint={tree && tree.nodes.length > 0 && describeSample(tree.sample)}
      actions={<Controls subject={subject} operation={parameters.operation ?? tree?.operation ?? ''} />}
      flush
    >
      <LoadState
        load={load}
        none={tree?.nodes.length === 0 && (tree.suggestion ?? 'No requests in this time range.')}
      />
      {tree && tree.nodes.length > 0 && <Tree tree={tree} subject={subject} />}
    </Card>
  );
}

function describeSample({ requests, total_requests, mean_ms, min_ms }: RequestSample): string {
  const slowest = min_ms === undefined ? '' : ` that took at least ${formatMs(min_ms)}`;
  return `${exactCount(requests)} of ${exactCount(total_requests)} requests${slowest}, mean ${formatMs(mean_ms)}`;
}

function Controls({ subject: { operations = [] }, operation }: { subject: Subject; operation: string }) {
  const toggle = (parameter: string, label: string) => {
    const isOn = place.value.query.has(parameter);
    return (
      <Button aria-pressed={isOn} onClick={() => change({ [parameter]: isOn ? undefined : 'true' }, true)}>
        {label}
      </Button>
    );
  };
  return (
    <>
      {operations.length > 1 && (
        <select
          class="operation-tree-endpoint"
          aria-label="Endpoint"
          value={operation}
          onChange={event => change({ endpoint: event.currentTarget.value }, true)}
        >
          {optionsOf(operations.map(({ name }) => name))}
        </select>
      )}
      <div class="segmented">
        {toggle('slowest', 'Slowest 5%')}
        {toggle('before', 'Compare to previous period')}
      </div>
    </>
  );
}

function Tree({ tree, subject }: { tree: OperationTreeResponse; subject: Subject }) {
  const [rows, more] = useRowLimit(tree.nodes, FIRST_ROWS);
  const hasBaseline = Boolean(tree.baseline?.requests);
  return (
    <>
      {tree.baseline && !hasBaseline && (
        <p class="faint service-none">The previous period has no requests to compare with.</p>
      )}
      <table class={`service-table operation-tree ${hasBaseline ? 'compared' : ''}`}>
        <thead>
          <tr>
            <th>Operation</th>
            <th class="number wide" title="Spans per request">
              Calls
            </th>
            <th class="number" title="How long a request waits for these spans, without those below them">
              Waited
            </th>
            <th class="number" title="Their share of the critical path">
              Share
            </th>
          </tr>
        </thead>
        <tbody>
          {rows.map((node, at) => (
            <Row key={at} {...{ node, subject, hasBaseline }} />
          ))}
        </tbody>
      </table>
      {more}
      {tree.truncated && (
        <p class="faint service-none">The time of further operations counts for those above them.</p>
      )}
    </>
  );
}

function Row({
  node,
  subject,
  hasBaseline,
}: {
  node: OperationNode;
  subject: Subject;
  hasBaseline: boolean;
}) {
  const { service, operation, callee, depth, baseline } = node;
  const before = (text: string) => hasBaseline && <small>{text} → </small>;
  // A `*` stands for IDs, so no span has that name.
  const spans = allOf(ofService(service), operation.includes('*') ? '' : equals('name', operation));
  // The services that it calls are in its environment, but may have other namespaces.
  const isOwn = service === subject.name;
  const figure = { ...figureOf(subject, spans), ...(!isOwn && { namespace: '' }) };
  return (
    <tr>
      <td>
        <span class="service-label" style={{ paddingLeft: `${Math.min(depth, INDENTS_MAX) * 12}px` }}>
          <a href={serviceHref(service, isOwn ? subject : environmentOf(subject))}>
            <ServiceName name={service} plain />
          </a>{' '}
          <a href={figureHref(figure, { view: 'spans' })} title={operation}>
            {operation || 'unnamed'}
          </a>
          {callee && <small> → {callee}</small>}
        </span>
      </td>
      <td class="number wide">
        {before((baseline?.calls_per_request ?? 0).toFixed(1))}
        {node.calls_per_request.toFixed(1)}
      </td>
      <td class="number">
        {before(formatMs(baseline?.critical_ms ?? 0))}
        {formatMs(node.critical_ms)}
      </td>
      <td class="number operation-tree-share" style={{ '--share': `${node.critical_share * 100}%` }}>
        {percent(node.critical_share)}
      </td>
    </tr>
  );
}
