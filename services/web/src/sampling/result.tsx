// What rules keep of a sample: in the end, at each age, and of the services that lose most.
import type { SamplingForecast, TraceCounts } from '../generated/api.ts';
import { Card, Stat } from '../shell/components.tsx';
import { Table } from '../shell/table.tsx';
import { bytes, exactCount, percent, period } from '../time.ts';

const share = (part: number, all: number) => (all > 0 ? percent(part / all) : '–');

export function ForecastResult({ title, found }: { title: string; found: SamplingForecast }) {
  const { sample, stages, services, stored_bytes: stored, retention_seconds: retention } = found;
  const last = stages.at(-1);
  const kept = last?.kept ?? sample;
  const isWhole = sample.spans >= found.spans;
  const counted = (label: string, field: keyof TraceCounts, mayGo = true) =>
    sample[field] > 0 && (
      <Stat
        label={label}
        value={share(kept[field], sample[field])}
        hint={`${exactCount(kept[field])} of ${exactCount(sample[field])}`}
        tone={!mayGo && kept[field] < sample[field] ? 'warn' : 'neutral'}
      />
    );
  return (
    <>
      <Card
        title={title}
        hint={`of ${isWhole ? 'the' : 'a sample of'} ${exactCount(sample.traces)} traces in this time range`}
        class="sampling-result"
      >
        {found.warnings.map(warning => (
          <p key={warning} class="notice">
            {warning.charAt(0).toUpperCase() + warning.slice(1)}.
          </p>
        ))}
        {!found.keeps_failed_traces && <p class="notice bad">These rules can remove traces with errors.</p>}
        <div class="stats">
          <Stat
            label="Stored bytes"
            value={last ? `~${percent(last.stored_share)}` : '100%'}
            hint={stored > 0 && `~${bytes(found.kept_bytes)} of ~${bytes(stored)}`}
          />
          {found.bytes_at_retention !== undefined && (
            <Stat
              label={retention ? `At ${period(retention)} of retention` : 'At the size limit'}
              value={`~${bytes(found.kept_bytes_at_retention ?? found.bytes_at_retention)}`}
              hint={last && `~${bytes(found.bytes_at_retention)} without sampling`}
            />
          )}
          {counted('Spans', 'spans')}
          {counted('Failed traces', 'failed_traces', false)}
          {counted('Slow traces', 'slow_traces', false)}
          {counted('Traces of rare endpoints', 'rare_traces', false)}
          {counted('Health checks and polling', 'background_traces')}
        </div>
        <p class="faint">
          {stages.map(
            ({ after_seconds: age, kept, stored_share }) =>
              `After ${period(age)}, ${share(kept.traces, sample.traces)} of the traces and ~${percent(stored_share)} of the bytes stay. `,
          )}
          Slow traces are the slowest 5% of each endpoint. Rates, errors and durations still count every
          trace.
        </p>
      </Card>
      {services.length > 0 && (
        <Card title="Services that lose most" flush>
          <Table
            class="usage-table"
            columns={['Name', ['Spans', 'number'], ['Removed', 'number'], ['Kept', 'number']]}
          >
            {services.map(({ service, spans, kept_spans }) => (
              <tr key={service}>
                <td class="cut" title={service}>
                  {service || 'unknown'}
                </td>
                <td class="number">{exactCount(spans)}</td>
                <td class="number">{exactCount(spans - kept_spans)}</td>
                <td class="number">{share(kept_spans, spans)}</td>
              </tr>
            ))}
          </Table>
        </Card>
      )}
    </>
  );
}
