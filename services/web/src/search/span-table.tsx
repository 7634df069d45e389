// The result of a search as a table of spans, sorted by their duration, with columns of the viewer's choice.
import { change, countParameter, href, place } from '../route.ts';
import { Button, Card, ServiceName, Skeleton } from '../shell/components.tsx';
import { Icon } from '../shell/icon.tsx';
import { Empty, Failure, Lacking } from '../shell/notices.tsx';
import { countOf, duration, type Span } from '../time.ts';
import { pipe, SERVICE_FIELD } from '../traceql/syntax.ts';
import { When } from '../when.tsx';
import { useCached } from './cache.ts';
import { FieldPicker } from './field-picker.tsx';
import { fieldsParameter, titleOf } from './fields.ts';
import { cellText, loadSpans, type SpanRow } from './spans.ts';
import { ListActions, searchesEverything } from './traces.tsx';

const DEFAULT_COLUMNS = [SERVICE_FIELD, 'name', 'status'];
const PAGE_SIZE = 50;
const LIMIT_MAX = 500;

export function SpanTable({ query, range }: { query: string; range: Span }) {
  const [parameters, allTime] = [place.value.query, searchesEverything()];
  const columns = [...new Set(fieldsParameter('columns', DEFAULT_COLUMNS))];
  const order = parameters.get('order') === 'asc' ? 'asc' : 'desc';
  const limit = countParameter('limit', PAGE_SIZE, LIMIT_MAX);
  const { value, error, loading, isStale } = useCached(
    ['spans', query, allTime || range, order, columns, limit],
    abort => loadSpans({ query, range, order, allTime }, columns, limit, abort),
  );
  const rows = value?.rows ?? [];
  const status = value?.hasMore
    ? `The ${countOf(rows.length, order === 'asc' ? 'fastest span' : 'slowest span')}`
    : countOf(rows.length, 'span');
  return (
    <Card
      title={allTime ? 'Spans of any time' : 'Spans'}
      hint={!error && <span role="status">{loading ? 'Searching…' : status}</span>}
      actions={
        <ListActions
          query={columns.length > 0 ? pipe(query, `select(${columns.join(', ')})`) : query}
          range={allTime ? undefined : range}
        />
      }
      flush
    >
      <ColumnChoice columns={columns} />
      <Lacking of={value} />
      {error && <Failure error={error} />}
      {!error && rows.length === 0 && (loading ? <Skeleton lines={6} /> : <Empty title="No spans match" />)}
      {rows.length > 0 && (
        <div class={isStale ? 'span-table search-stale' : 'span-table'}>
          <table>
            <thead>
              <tr>
                <th class="number" aria-sort={order === 'asc' ? 'ascending' : 'descending'}>
                  <Button
                    onClick={() => change({ order: order === 'asc' ? undefined : 'asc', limit: undefined })}
                  >
                    Duration
                  </Button>
                </th>
                {columns.map(field => (
                  <th key={field} class="cut" title={field}>
                    {titleOf(field)}
                  </th>
                ))}
                <th>Start</th>
              </tr>
            </thead>
            <tbody>
              {rows.map(row => (
                <Row key={row.span} row={row} columns={columns} />
              ))}
            </tbody>
          </table>
        </div>
      )}
      {value?.hasMore && !isStale && (
        <footer class="search-footer">
          {rows.length === limit && limit < LIMIT_MAX ? (
            <Button onClick={() => change({ limit: String(limit + PAGE_SIZE) }, true)}>Show more</Button>
          ) : (
            <small>
              The table ends after {LIMIT_MAX} spans, or where one trace has too many. Narrow the search, or
              export all of it.
            </small>
          )}
        </footer>
      )}
    </Card>
  );
}

function ColumnChoice({ columns }: { columns: string[] }) {
  // An empty parameter would bring the default back.
  const choose = (fields: string[]) => change({ columns: fields.join() || ',' }, true);
  return (
    <fieldset class="toolbar span-columns" aria-label="Columns">
      <span class="faint">Columns</span>
      {columns.map(field => (
        <Button
          class="small"
          key={field}
          title={`Remove ${field}`}
          onClick={() => choose(columns.filter(each => each !== field))}
        >
          <span class="cut">{titleOf(field)}</span>
          <Icon name="close" />
        </Button>
      ))}
      <FieldPicker label="Add a column" onPick={field => choose([...columns, field])} />
    </fieldset>
  );
}

function Row({ row, columns }: { row: SpanRow; columns: string[] }) {
  const link = href(`trace/${cellText(row, 'trace:id')}`, { span: cellText(row, 'span:id') });
  return (
    <tr>
      <td class="number">
        <a href={link} title="Open the trace">
          {duration(row.nanos)}
        </a>
      </td>
      {columns.map(field => {
        const text = cellText(row, field);
        return (
          <td key={field} class={field === 'status' && text === 'error' ? 'bad' : 'cut'} title={text}>
            <a href={link} tabIndex={-1}>
              {field === SERVICE_FIELD ? <ServiceName name={text} plain /> : text}
            </a>
          </td>
        );
      })}
      <td>
        <When at={Number(row.span.startTimeUnixNano) / 1e6} />
      </td>
    </tr>
  );
}
