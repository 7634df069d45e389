// Imports files of traces, and shows what became of each.
import { once } from '../action.ts';
import { Refusal } from '../api.ts';
import type { ImportProblem, ImportResponse } from '../generated/api.ts';
import { href, type Query } from '../route.ts';
import { Button, bindChecked, Card, PageHeader, Skeleton } from '../shell/components.tsx';
import { TenantForm } from '../shell/tenant.tsx';
import { bytes, countOf } from '../time.ts';
import { When } from '../when.tsx';
import { type FileImport, type ImportedTimes, importFiles, imports, retry, shiftToNow } from './imports.ts';

/** The time range of a link reaches this many seconds beyond its spans. */
const LINK_MARGIN = 60;

export function ImportPage() {
  return (
    <div class="page">
      <PageHeader
        title="Import traces"
        subtitle="OTLP, exports in CSV or JSON, and downloads from Tempo, Grafana, Jaeger, Zipkin and ClickHouse; also with gzip or zstd."
      />
      <Card class="import-form">
        <label>
          Drop files anywhere, or choose them
          <input
            type="file"
            multiple
            onChange={({ currentTarget }) => {
              importFiles([...(currentTarget.files ?? [])], shiftToNow.value);
              currentTarget.value = '';
            }}
          />
        </label>
        <label>
          <input type="checkbox" {...bindChecked(shiftToNow)} />
          Shift timestamps, so that the latest span of each file ends now
        </label>
      </Card>
      {imports.value.map(entry => (
        <ImportCard key={entry.id} entry={entry} />
      ))}
    </div>
  );
}

function ImportCard({ entry }: { entry: FileImport }) {
  const outcome = entry.outcome.value;
  const formats = outcome instanceof Error ? [] : (outcome?.formats ?? []);
  return (
    <Card class="import-file" title={entry.file.name} hint={[bytes(entry.file.size), ...formats].join(' · ')}>
      {outcome === undefined ? (
        <Skeleton lines={2} />
      ) : outcome instanceof Error ? (
        <ImportFailure entry={entry} error={outcome} />
      ) : (
        <ImportResult report={outcome} tenant={entry.tenant} />
      )}
    </Card>
  );
}

function ImportFailure({ entry, error }: { entry: FileImport; error: Error }) {
  const lacksTenant = error instanceof Refusal && error.message === 'no org id';
  return (
    <>
      <div class="notice bad" role="alert">
        <span>
          {lacksTenant ? 'Select the tenant that gets these traces, and try again.' : error.message}
        </span>
        {error instanceof Refusal && <Button onClick={once(() => retry(entry))}>Try again</Button>}
      </div>
      {lacksTenant && <TenantForm />}
    </>
  );
}

function describe({ count: times, spans, message }: ImportProblem): string {
  if (spans > 0) return `${countOf(spans, 'span')}${times > 1 ? ', the first' : ''}: ${message}`;
  return times > 1 ? `${message} (and ${times - 1} more like it)` : message;
}

function rangeOf({ start, end }: ImportedTimes): Query {
  if (!start || !end) return {};
  const seconds = (time: string) => Math.floor(Date.parse(time) / 1e3);
  return { from: String(seconds(start) - LINK_MARGIN), to: String(seconds(end) + LINK_MARGIN) };
}

function ImportResult({ report, tenant }: { report: ImportResponse; tenant: string }) {
  const traces = `${report.traces_exact ? '' : 'more than '}${countOf(report.traces, 'trace')}`;
  const shifted = report.shift_ms === 0 ? '' : ', shifted to now';
  const imported = [
    report.spans > 0 && `${countOf(report.spans, 'span')} of ${traces}`,
    report.log_records > 0 && countOf(report.log_records, 'log record'),
  ].filter(Boolean);
  return (
    <>
      <p role="status">
        {imported.length === 0 ? 'Nothing was imported.' : `Imported ${imported.join(' and ')}${shifted}. `}
        {report.spans > 0 && <a href={href('search', { ...rangeOf(report), tenant })}>Search that time</a>}
      </p>
      {report.skipped.map(problem => (
        <p class="notice bad" role="alert" key={problem.reason}>
          <b>Skipped</b> <span>{describe(problem)}</span>
        </p>
      ))}
      {report.warnings.map(problem => (
        <p class="notice" key={problem.reason}>
          {describe(problem)}
        </p>
      ))}
      <ul>
        {report.first_traces.map(trace => (
          <li key={trace.trace_id}>
            <a href={href(`trace/${trace.trace_id}`, { ...rangeOf(trace), tenant })}>
              {trace.name || trace.trace_id}
            </a>
            {trace.start && <When at={Date.parse(trace.start)} />}
          </li>
        ))}
      </ul>
    </>
  );
}
