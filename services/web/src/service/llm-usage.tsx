// The tokens and the cost of the calls to language models, of a service or of a trace.
import { analysis } from '../api.ts';
import type { LlmUsage, LlmUsageQuery, LlmUsageResponse } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { change, place } from '../route.ts';
import { FieldPicker } from '../search/field-picker.tsx';
import { Button, Card } from '../shell/components.tsx';
import { Table } from '../shell/table.tsx';
import { countOf, exactCount, type Span } from '../time.ts';
import { onAnySpan } from '../traceql/keys.ts';
import { LoadState, useRowLimit } from './table.tsx';

/** Senders name no currency. */
export const formatCost = (cost: number | null) =>
  cost?.toLocaleString(
    'en-US',
    cost < 100 ? { maximumSignificantDigits: 4 } : { maximumFractionDigits: 2 },
  ) ?? '–';

export function describeUsage({ calls, tokens, cost, calls_without_cost: lacking }: LlmUsage): string {
  const missing = lacking > 0 ? `, ${countOf(lacking, 'call')} without a cost` : '';
  const known = cost === null ? '' : `, cost ${formatCost(cost)}`;
  return `${countOf(tokens, 'token')} in ${countOf(calls, 'call')}${known}${missing}`;
}

export function useLlmUsage(query: LlmUsageQuery, range: Span) {
  return useLoad(
    JSON.stringify([query, range]),
    signal => analysis<LlmUsageResponse>('api/llm-usage', { ...query }, range, signal),
    { refresh: false },
  );
}

const HEADINGS = ['Calls', 'Input tokens', 'Output tokens', 'Cost', 'Without cost'];

/** It shows nothing where no model is called. */
export function LlmUsageCard({ query, range }: { query: LlmUsageQuery; range: Span }) {
  const by = place.value.query.get('tokens_by') ?? undefined;
  const load = useLlmUsage({ ...query, ...(by && { by }) }, range);
  const [groups, more] = useRowLimit(load.value?.groups ?? []);
  if (!by && groups.length === 0) return null;
  const actions = (
    <>
      {by && <Button onClick={() => change({ tokens_by: undefined }, true)}>By model</Button>}
      <FieldPicker label="Group by" onPick={field => change({ tokens_by: onAnySpan(field) }, true)} />
    </>
  );
  return (
    <Card
      title="Tokens and cost"
      hint={load.value && describeUsage(load.value.total)}
      actions={actions}
      flush
    >
      <LoadState load={load} />
      <Table
        class="service-table"
        columns={[by ?? 'Model', ...HEADINGS.map((of): [string, string] => [of, 'number'])]}
      >
        {groups.map(({ values, calls, input_tokens, output_tokens, cost, calls_without_cost }) => (
          <tr key={JSON.stringify(values)}>
            <td>
              <span class="service-label">{values.map(value => value ?? 'none').join(', ')}</span>
            </td>
            <td class="number">{exactCount(calls)}</td>
            <td class="number">{exactCount(input_tokens)}</td>
            <td class="number">{exactCount(output_tokens)}</td>
            <td class="number">{formatCost(cost)}</td>
            <td class="number">{exactCount(calls_without_cost)}</td>
          </tr>
        ))}
      </Table>
      {more}
    </Card>
  );
}
