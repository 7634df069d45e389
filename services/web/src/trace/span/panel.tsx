// Everything about one span.
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import {
  ERROR_MESSAGE,
  ERROR_TYPE,
  EXCEPTION_EVENTS,
  FAILURE_RULE,
  LOG_LEVEL,
  LOG_SEVERITY,
  LOG_UNMATCHED,
  SENT_STATUS,
} from '../../generated/attributes.ts';
import { type Loaded, useLoad } from '../../load.ts';
import { href } from '../../route.ts';
import { Badge, Button, Fact, IconButton, ServiceName, Skeleton } from '../../shell/components.tsx';
import { Copy } from '../../shell/copy.tsx';
import { lazy } from '../../shell/lazy.tsx';
import { Failure } from '../../shell/notices.tsx';
import { duration } from '../../time.ts';
import { useToggle } from '../../toggle.ts';
import { When } from '../../when.tsx';
import { Limited } from '../limited.tsx';
import { BacklinkList, LinkList, useBacklinks } from '../links.tsx';
import { LogsButton } from '../logs-button.tsx';
import { KINDS } from '../otlp.ts';
import { isError, nameOf, peerOf, serviceOf, type Trace } from '../outline.ts';
import { severityTone } from '../severity.ts';
import { select, type View } from '../view.ts';
import { type Detail, hexOf, loadSpans, type SentEvent, scopeOfSpan } from '../whole.ts';
import { Attributes } from './attributes.tsx';
import { logMessage } from './events.ts';
import { hasConversation, isMessageAttribute } from './genai.ts';
import { LinkContext, subjectOf } from './outbound-links.tsx';
import { LongText } from './text.tsx';
import { firstText } from './values.ts';

const Conversation = lazy(async () => (await import('./conversation.tsx')).Conversation);

interface SpanProps {
  view: View;
  at: number;
  /** Whether any trace links to this one; if none does, no span needs to ask. */
  hasBacklinks: boolean;
}

export function SpanPanel({ view, at, hasBacklinks }: SpanProps) {
  const { trace } = view;
  const [isMaximised, toggle] = useToggle();
  const kind = KINDS[trace.kind[at] ?? 0];
  const id = trace.ids[at] ?? '';
  const loaded = useLoad(id, abort => loadSpans(trace.id, [id], abort));
  // Until the span has loaded, the last value is that of another.
  const isOther = loaded.loading && !loaded.value?.some(({ span }) => hexOf(span.spanId) === id);
  const load: Loaded<Detail[]> = isOther ? { loading: true } : loaded;
  const scope = load.value?.[0] && scopeOfSpan(load.value[0]);
  return (
    <aside class={isMaximised ? 'card span-panel maximised' : 'card span-panel'} aria-label="Span">
      <header>
        <div>
          <h2 title={nameOf(trace, at)}>{nameOf(trace, at)}</h2>
          <p class="row">
            <ServiceName name={trace.services[trace.service[at] ?? 0] ?? ''} scope={scope} />
            {kind && <Badge>{kind}</Badge>}
          </p>
        </div>
        <IconButton
          icon={isMaximised ? 'down' : 'up'}
          class="icon span-maximise"
          title={isMaximised ? 'Make smaller' : 'Fill the screen'}
          onClick={toggle}
        />
        <IconButton icon="close" class="icon" title="Close (Esc)" onClick={() => select(view, -1)} />
      </header>
      <SpanBody key={id} {...{ view, at, hasBacklinks, load }} />
    </aside>
  );
}

function SpanBody({ view, at, hasBacklinks, load }: SpanProps & { load: Loaded<Detail[]> }) {
  const { trace } = view;
  const id = trace.ids[at] ?? '';
  const backlinks = useBacklinks(trace, id, hasBacklinks);
  const detail = load.value?.[0];
  const [rule, sentStatus] = [FAILURE_RULE, SENT_STATUS].map(key =>
    firstText(detail?.span.attributes, [key]),
  );
  return (
    <div class="span-body">
      {isError(trace, at) && (
        <div class="span-error">
          <b class="bad">Error</b>
          {detail && <LongText text={errorMessage(detail)} />}
        </div>
      )}
      {rule && (
        <p class="notice wrap">
          It was sent with the status {sentStatus}, and matched the failure rule{' '}
          <a href={href(`failure-rules/${encodeURIComponent(rule)}`)}>{rule}</a>.
        </p>
      )}
      <Facts view={view} at={at} />
      {load.error && <Failure error={load.error} />}
      {load.loading && !detail && <Skeleton lines={6} />}
      {load.value?.length === 0 && <p class="faint">The attributes of this span could not be found.</p>}
      {detail && (
        <Sections detail={detail} trace={trace} at={at}>
          {backlinks.error && <Failure error={backlinks.error} />}
          {backlinks.value && (
            <Section title="Linked from" count={backlinks.value.traces.length}>
              <BacklinkList trace={trace} backlinks={backlinks.value} />
            </Section>
          )}
        </Sections>
      )}
    </div>
  );
}

/** A log record has an exception in its attributes, whatever its name is. */
const hasException = ({ name = '', attributes }: SentEvent) =>
  EXCEPTION_EVENTS.includes(name) || Boolean(firstText(attributes, ERROR_TYPE));

/** Whether a record is only shown here because its own span is missing. */
const isUnmatched = ({ attributes = [] }: SentEvent) => attributes.some(({ key }) => key === LOG_UNMATCHED);

function errorMessage({ span }: Detail): string {
  const exception = span.events?.findLast(event => hasException(event) && !isUnmatched(event))?.attributes;
  const parts = [ERROR_TYPE, ERROR_MESSAGE].map(
    keys => firstText(exception, keys) || firstText(span.attributes, keys),
  );
  return span.status?.message || parts.filter(Boolean).join(': ');
}

function Facts({ view, at }: { view: View; at: number }) {
  const { trace } = view;
  const [id, parent, peer] = [trace.ids[at] ?? '', trace.parent[at] ?? -1, peerOf(trace, at)];
  const [begin, length] = [trace.start[at] ?? 0, trace.length[at] ?? 0];
  const offset = trace.adjustment?.offsets[at] ?? 0;
  // Logs are stamped by the same clock as the span was.
  const recordedAt = trace.startedAt + (begin - offset) / 1e6;
  return (
    <dl class="fact-list">
      <Fact label="Duration">
        <b>{duration(length)}</b> <span class="faint">· own time {duration(trace.own[at] ?? 0)}</span>
      </Fact>
      <Fact label="Start">
        <When at={trace.startedAt + begin / 1e6} precise /> <span class="faint">· +{duration(begin)}</span>
      </Fact>
      {offset !== 0 && (
        <Fact label="Clock skew">
          shown {duration(Math.abs(offset))} {offset > 0 ? 'later' : 'earlier'} than recorded
        </Fact>
      )}
      {peer && <Fact label="Peer">{peer}</Fact>}
      {parent >= 0 && (
        <Fact label="Parent">
          <Button class="plain" onClick={() => select(view, parent)}>
            <span class="cut">{nameOf(trace, parent)}</span>
          </Button>
        </Fact>
      )}
      {parent === -2 && <Fact label="Parent">not received</Fact>}
      <Fact label="Span ID">
        <span class="toolbar">
          <code>{id}</code> <Copy text={id} title="Copy the span ID" />
          <LogsButton
            small
            label="Logs of this span"
            traceId={trace.id}
            spanId={id}
            service={serviceOf(trace, at)}
            from={recordedAt}
            to={recordedAt + length / 1e6}
          />
        </span>
      </Fact>
    </dl>
  );
}

/** `children` go beside the span's own links. */
function Sections(props: { detail: Detail; trace: Trace; at: number; children: ComponentChildren }) {
  const { detail, trace, at, children } = props;
  const { span, resource, scope, scopeAttributes } = detail;
  const { events = [], links = [] } = span;
  const attributes = (span.attributes ?? []).filter(({ key }) => !isMessageAttribute(key));
  const offset = trace.adjustment?.offsets[at] ?? 0;
  return (
    <LinkContext.Provider value={subjectOf(trace.id, detail, trace.startedAt + (trace.start[at] ?? 0) / 1e6)}>
      {hasConversation(span) && (
        <Section title="Conversation">
          <Conversation span={span} at={trace.startedAt} />
        </Section>
      )}
      <Section title="Attributes" count={attributes.length}>
        <Attributes scope="span" pairs={attributes} at={trace.startedAt} />
      </Section>
      <Section title="Events" count={events.length}>
        <Limited items={events} limit={50}>
          {(event, number) => (
            <SpanEvent key={number} event={event} startedAt={trace.startedAt} offset={offset} />
          )}
        </Limited>
      </Section>
      <Section title="Links to" count={links.length}>
        <LinkList trace={trace} links={links} />
      </Section>
      {children}
      <Section title="Resource" count={resource.length}>
        <Attributes scope="resource" pairs={resource} at={trace.startedAt} />
      </Section>
      <Section title="Instrumentation" count={scopeAttributes.length}>
        <Attributes scope="instrumentation" pairs={scopeAttributes} at={trace.startedAt} />
      </Section>
      {scope && <small class="wrap">Instrumented by {scope}</small>}
    </LinkContext.Provider>
  );
}

function Section({ title, count, children }: { title: string; count?: number; children: ComponentChildren }) {
  if (count === 0) return null;
  return (
    <details class="span-section" aria-label={title} open>
      <summary>
        <h3>{title}</h3> <small>{count}</small>
      </summary>
      {children}
    </details>
  );
}

function SpanEvent({ event, startedAt, offset }: { event: SentEvent; startedAt: number; offset: number }) {
  const { name = '', timeUnixNano, attributes = [] } = event;
  const isException = hasException(event);
  const severity = firstText(attributes, [LOG_SEVERITY]);
  const [level, message] = severity ? [firstText(attributes, [LOG_LEVEL]), logMessage(event)] : [];
  const isOpen = useSignal(isException);
  const since = Number(timeUnixNano ?? 0) + offset - startedAt * 1e6;
  const type = isException && firstText(attributes, ERROR_TYPE);
  return (
    <details
      class="span-event"
      open={isOpen.value}
      onToggle={toggle => (isOpen.value = toggle.currentTarget.open)}
    >
      <summary>
        {level && <Badge tone={severityTone(Number(severity))}>{level}</Badge>}
        <span class={isException ? 'cut bad' : 'cut'}>
          {type || message?.slice(0, 200) || name || '(no name)'}
        </span>
        {Number(timeUnixNano) > 0 && (
          <small>
            {since < 0 ? '−' : '+'}
            {duration(Math.abs(since))}
          </small>
        )}
      </summary>
      {isOpen.value && <Attributes scope="event" pairs={attributes} at={startedAt} />}
    </details>
  );
}
