// The log records of a whole trace, in order.
import { useMemo } from 'preact/hooks';
import type { TraceLogRecord } from '../generated/api.ts';
import { change, place } from '../route.ts';
import { Badge, Button, Card, Segmented, ServiceName } from '../shell/components.tsx';
import { Empty, EmptyCard } from '../shell/notices.tsx';
import { duration } from '../time.ts';
import { Limited } from './limited.tsx';
import { nameOf, type Trace } from './outline.ts';
import { SEVERITY, severityTone } from './severity.ts';
import { LongText } from './span/text.tsx';
import { select, type View } from './view.ts';

const LEVELS = { '': 'All', info: 'Info', warn: 'Warnings', error: 'Errors' };

interface LogLine extends TraceLogRecord {
  /** The position of its span, or -1 if the outline lacks it. */
  at: number;
  key: number;
  /** What the filter looks at, in lower case. */
  text: string;
}

/** A record moves with its span if that is adjusted for clock skew. */
function linesOf(trace: Trace): LogLine[] {
  const positions = new Map(trace.ids.map((id, at) => [id, at]));
  const { offsets, recorded = trace } = trace.adjustment ?? {};
  const shift = (recorded.startedAt - trace.startedAt) * 1e6;
  const lines = trace.logs.records.map((record, key) => {
    const { span, time, level, service, logger, message, exception } = record;
    const at = positions.get(span) ?? -1;
    const text = [level, service, logger, message, exception, at < 0 ? '' : nameOf(trace, at)].join(' ');
    return { ...record, at, key, time: time + shift + (offsets?.[at] ?? 0), text: text.toLowerCase() };
  });
  return lines.sort((a, b) => a.time - b.time);
}

export function LogsTabLabel({ trace: { logs } }: { trace: Trace }) {
  const worst = logs.records.reduce((most, { severity }) => Math.max(most, severity), 0);
  return <>Logs{logs.total > 0 && <Badge tone={severityTone(worst)}>{logs.total}</Badge>}</>;
}

export function LogList({ view }: { view: View }) {
  const { trace } = view;
  const lines = useMemo(() => linesOf(trace), [trace]);
  const filter = place.value.query.get('log') ?? '';
  const [level, least = 0] =
    Object.entries(SEVERITY).find(([name]) => name === place.value.query.get('level')) ?? [];
  const words = filter.toLowerCase().split(/\s+/);
  const shown = lines.filter(line => line.severity >= least && words.every(word => line.text.includes(word)));
  if (lines.length === 0)
    return (
      <EmptyCard title="No log records">
        <p>Records with the ID of this trace appear here if they are sent to the same OTLP endpoint.</p>
      </EmptyCard>
    );
  const controls = (
    <>
      <input
        type="search"
        aria-label="Filter the logs"
        placeholder="Filter"
        value={filter}
        onInput={event => change({ log: event.currentTarget.value || undefined }, true)}
      />
      <Segmented options={LEVELS} selected={level ?? ''} onSelect={name => change({ level: name }, true)} />
    </>
  );
  const hint = shown.length < trace.logs.total && `${shown.length} of ${trace.logs.total}`;
  return (
    <Card title="Logs" hint={hint} actions={controls} flush>
      {shown.length === 0 && <Empty title="No record matches" />}
      <Limited items={shown} limit={200}>
        {line => <LogRow key={line.key} view={view} line={line} />}
      </Limited>
    </Card>
  );
}

function LogRow({ view, line }: { view: View; line: LogLine }) {
  const { at, time, severity, level, service, logger, message, exception } = line;
  const showSpan = () => {
    select(view, at);
    change({ tab: undefined });
  };
  return (
    <div class="log-row">
      <small class="nowrap">
        {time < 0 ? '−' : '+'}
        {duration(Math.abs(time))}
      </small>
      <span>{level && <Badge tone={severityTone(severity)}>{level}</Badge>}</span>
      <Button class="plain" title="Show its span, with all attributes" disabled={at < 0} onClick={showSpan}>
        <ServiceName name={service} plain />{' '}
        {at >= 0 && <span class="cut faint">{nameOf(view.trace, at)}</span>}
      </Button>
      <div class="log-message" title={logger}>
        {message && <LongText text={message} />}
        {exception && (
          <div class="bad">
            <LongText text={exception} />
          </div>
        )}
      </div>
    </div>
  );
}
