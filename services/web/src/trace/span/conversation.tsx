// The messages of a language model's span, as a conversation.
import { useSignal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { attribute, textOf } from '../../api.ts';
import { Badge, Button, Stat } from '../../shell/components.tsx';
import { Copy } from '../../shell/copy.tsx';
import { countOf, exactCount } from '../../time.ts';
import { useToggle } from '../../toggle.ts';
import { Limited } from '../limited.tsx';
import type { SentSpan } from '../whole.ts';
import { Attributes } from './attributes.tsx';
import { isMessageAttribute } from './genai.ts';
import { type Message, type MessagePart, readMessages, readUsage } from './messages.ts';
import { LongText, looksLikeJson, useFormatted } from './text.tsx';

/** A long conversation opens with its first message and its last ones, which the span is about. */
const LAST_SHOWN = 8;
const STEP = 100;

export function Conversation({ span, at }: { span: SentSpan; at: number }) {
  const [isRaw, toggle] = useToggle();
  const last = useSignal(LAST_SHOWN);
  const messages = useMemo(() => readMessages(span), [span]);
  const raw = useMemo(() => (span.attributes ?? []).filter(({ key }) => isMessageAttribute(key)), [span]);
  const model =
    attribute(span.attributes, 'gen_ai.response.model') ?? attribute(span.attributes, 'gen_ai.request.model');
  const skipped = Math.max(0, messages.length - 1 - last.value);
  return (
    <div class="span-conversation">
      <div class="row">
        <code class="cut">{textOf(model)}</code>
        {raw.length > 0 && (
          <Button class="small" aria-pressed={isRaw} onClick={toggle}>
            Raw
          </Button>
        )}
      </div>
      <div class="stats">
        {readUsage(span).map(([label, count]) => (
          <Stat key={label} label={label} value={exactCount(count)} />
        ))}
      </div>
      {isRaw ? (
        <Attributes scope="span" pairs={raw} at={at} />
      ) : (
        <>
          {messages[0] ? (
            <MessageView message={messages[0]} />
          ) : (
            <p class="faint">No messages were recorded.</p>
          )}
          {skipped > 0 && (
            <Button class="small" onClick={() => (last.value += STEP)}>
              Show earlier ({countOf(skipped, 'message')})
            </Button>
          )}
          {messages.slice(1 + skipped).map((message, number) => (
            <MessageView key={skipped + number} message={message} />
          ))}
        </>
      )}
    </div>
  );
}

function MessageView({
  message: { role, parts, isOutput, finishReason, isTruncated },
}: {
  message: Message;
}) {
  const isCutShort = /length|max_tokens|content_filter|error/.test(finishReason ?? '');
  return (
    <article class={isOutput ? 'span-message output' : 'span-message'} data-role={role}>
      <header>
        <b class="cut">{role}</b>
        {isOutput && <Badge tone="info">output</Badge>}
        {finishReason && (
          <Badge tone={isCutShort ? 'warn' : 'neutral'} title="Finish reason">
            {finishReason}
          </Badge>
        )}
        {isTruncated && (
          <Badge tone="warn" title="The attribute is not complete JSON">
            truncated
          </Badge>
        )}
        <Copy text={parts.map(({ text }) => text).join('\n')} title="Copy the message" />
      </header>
      <Limited items={parts} limit={20}>
        {(part, at) => <PartView key={at} part={part} />}
      </Limited>
    </article>
  );
}

function PartView({ part: { kind, name, callId, text } }: { part: MessagePart }) {
  const formatted = useFormatted(text, looksLikeJson(text) ? 'json' : undefined);
  const isCode = formatted !== undefined || (kind !== 'text' && kind !== 'reasoning');
  return (
    <div>
      {kind !== 'text' && (
        <p class="span-part-label">
          {kind !== 'other' && kind} <b>{name}</b> {callId && <code>{callId}</code>}
        </p>
      )}
      {text && (
        <div class={isCode ? 'span-code' : undefined}>
          <LongText text={formatted ?? text} language={formatted ? 'json' : undefined} />
        </div>
      )}
    </div>
  );
}
