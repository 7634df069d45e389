// Before the first span: how to send one. The page fills by itself when it arrives.
import { useMemo, useRef } from 'preact/hooks';
import { json } from '../api.ts';
import type { ProcessInfo, SearchResponse } from '../generated/api.ts';
import { useLoad, useRefresh } from '../load.ts';
import { change, environment, namespace, span, tenant, written } from '../route.ts';
import { expiredUntil } from '../scope.ts';
import { Button } from '../shell/components.tsx';
import { Copy } from '../shell/copy.tsx';
import { Empty, Failure } from '../shell/notices.tsx';
import { Since } from '../when.tsx';

const LOOK_EVERY = 2_000;
/** A sender's clock may be ahead by this much, and the range soon reaches its spans. */
const AHEAD_MAX = 60_000;

const portOf = (address: string | undefined) => /:(\d+)$/.exec(address ?? '')?.[1] ?? '4318';

export function Welcome() {
  const key = `any|${tenant.value}`;
  const any = useLoad(key, abort => json<SearchResponse>('api/search', { limit: 1 }, { signal: abort }));
  // A viewer who may not read the status is shown the default port.
  const status = useLoad('status', abort =>
    json<ProcessInfo>('status', {}, { signal: abort }).catch((): Partial<ProcessInfo> => ({})),
  );
  // Once it waits for the first span, this stays until the page has something to show.
  const isWaiting = useRef(false);
  if (any.value?.traces.length === 0) isWaiting.current = true;
  useRefresh(LOOK_EVERY);
  if (any.error) return <Failure error={any.error} />;
  if (expiredUntil.value) return <Empty title="The traces of this time range have expired" />;
  if (!any.value || !status.value) return null;
  const [newest] = any.value.traces;
  if (newest && !isWaiting.current) return <NoTraces newestAt={Number(newest.startTimeUnixNano) / 1e6} />;
  const host = location.hostname || 'localhost';
  return <First endpoint={`http://${host}:${portOf(status.value.addresses?.otlp_http)}`} />;
}

function NoTraces({ newestAt }: { newestAt: number }) {
  const [{ from, to }, isLive] = [span(), written.value.to === 'now'];
  const isInRange = newestAt >= from && newestAt <= to + (isLive ? AHEAD_MAX : 0);
  // The page's own result is older than this trace, and the next refresh replaces it.
  if (isInRange && !environment.value && !namespace.value) {
    return (
      <Empty title="The first spans have arrived">
        <p class="faint" role="status">
          <i class="pulse" /> They show up here in a moment.
        </p>
      </Empty>
    );
  }
  const hasStopped = isLive && newestAt < from;
  const iso = (time: number) => new Date(Math.max(0, time)).toISOString();
  return (
    <Empty title={hasStopped ? 'All traffic has stopped' : 'No traces in this time range'}>
      <p>
        The newest trace is from <Since time={iso(newestAt)} />.
        {hasStopped && ' Either the services are down, or their spans do not reach Clew.'}
        {newestAt > Date.now() + AHEAD_MAX && ' That is in the future: check the clock of its sender.'}
      </p>
      <Button class="primary" onClick={() => change({ from: iso(newestAt - 36e5), to: iso(newestAt + 6e5) })}>
        Show the last hour with traces
      </Button>
    </Empty>
  );
}

function First({ endpoint }: { endpoint: string }) {
  const curl = useMemo(() => command(endpoint, tenant.value), [endpoint, tenant.value]);
  const sdk = [
    `export OTEL_EXPORTER_OTLP_ENDPOINT=${endpoint}`,
    'export OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf',
    'export OTEL_SERVICE_NAME=checkout',
    ...(tenant.value ? [`export OTEL_EXPORTER_OTLP_HEADERS=x-scope-orgid=${tenant.value}`] : []),
  ].join('\n');
  const quote = (word: string) => (/^[\w:/.-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const address = location.origin + location.pathname.replace(/\/$/, '');
  const demo = `clew demo --url ${quote(address)}${tenant.value ? ` --tenant=${quote(tenant.value)}` : ''}`;
  return (
    <div class="welcome">
      <h1>Send the first trace</h1>
      <p>
        {tenant.value ? 'If this tenant is new, paste' : 'Clew is running and has no traces yet. Paste'} this
        into a terminal; the trace shows up here by itself.
      </p>
      <Code text={curl} />
      <h2>From a service with an OpenTelemetry SDK or agent</h2>
      <Code text={sdk} />
      <h2>Or look around first</h2>
      <p>This sends a simulated web shop with an hour of history, logs and incidents, until you stop it.</p>
      <Code text={demo} />
      <p class="faint" role="status">
        <i class="pulse" /> Waiting for the first span
        {written.value.to === 'now' ? '' : ' in this time range'}
      </p>
    </div>
  );
}

function Code({ text }: { text: string }) {
  return (
    <div class="code">
      <pre>{text}</pre>
      <Copy text={text} label="Copy" />
    </div>
  );
}

/** A command that sends a request of 120 ms with a query inside it. */
export function command(endpoint: string, tenant: string): string {
  const id = (bytes: number) =>
    [...crypto.getRandomValues(new Uint8Array(bytes))]
      .map(byte => byte.toString(16).padStart(2, '0'))
      .join('');
  const [trace, root, child] = [id(16), id(8), id(8)];
  const header = tenant ? ` -H 'X-Scope-OrgID: ${tenant.replaceAll("'", '')}'` : '';
  return `NOW=$(date +%s)
curl -sS ${endpoint}/v1/traces -H 'Content-Type: application/json'${header} -d '{
  "resourceSpans": [{
    "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "checkout"}}]},
    "scopeSpans": [{"spans": [
      {"traceId": "${trace}", "spanId": "${root}", "name": "POST /cart", "kind": 2,
       "startTimeUnixNano": "'$NOW'000000000", "endTimeUnixNano": "'$NOW'120000000"},
      {"traceId": "${trace}", "spanId": "${child}", "parentSpanId": "${root}", "name": "SELECT items", "kind": 3,
       "startTimeUnixNano": "'$NOW'020000000", "endTimeUnixNano": "'$NOW'090000000"}]}]}]}'`;
}
