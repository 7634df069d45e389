// What stands where data would: an error, nothing found, or only a part.
import { signal } from '@preact/signals';
import type { ComponentChildren, ComponentProps } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { hasStatus, type Incomplete, Refusal } from '../api.ts';

import { change, environment, namespace, refreshed, span, tenant, written } from '../route.ts';
import { ALL_SCOPES, expiredUntil } from '../scope.ts';
import { session } from '../session.ts';
import { period } from '../time.ts';
import { Since } from '../when.tsx';
import { Button, Card } from './components.tsx';
import { TenantForm } from './tenant.tsx';

const lacksTenant = (error: Error) => hasStatus(error, 401) && error.message === 'no org id';

/** Whether every other request of the page is refused for the same reason. */
export const isAccessProblem = (error: Error) => hasStatus(error, 401) || hasStatus(error, 403);

/** A longer message of the server is folded away. */
const MESSAGE_LENGTH_MAX = 200;

/** The notices on the page, and what each is about. */
const notices = signal<{ element: Element; subject: string }[]>([]);

/** When the server fails, every card of a page does. Only the first has to say why. */
function useRepetition<T extends Element>(subject: string) {
  const ref = useRef<T>(null);
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element) return;
    notices.value = [...notices.peek(), { element, subject }];
    return () => {
      notices.value = notices.peek().filter(notice => notice.element !== element);
    };
  }, [subject]);
  const isAbove = (other: Element) =>
    ref.current && ref.current.compareDocumentPosition(other) & Node.DOCUMENT_POSITION_PRECEDING;
  const isRepeated = notices.value.some(other => other.subject === subject && isAbove(other.element));
  return { ref, isRepeated };
}

function Message({ text, summary }: { text: string; summary: string }) {
  if (text.length <= MESSAGE_LENGTH_MAX) return <span>{text}</span>;
  return (
    <details>
      <summary>{summary}</summary>
      {text}
    </details>
  );
}

/** An error of the API, with the way out of it. */
export function Failure({ error }: { error: Error }) {
  const readable = session.value?.tenants ?? [];
  const isUnreadable = (name: string) => name !== '' && readable.length > 0 && !readable.includes(name);
  const isForeign = isAccessProblem(error) && tenant.value.split('|').some(isUnreadable);
  if (lacksTenant(error) || isForeign) {
    return (
      <div class="empty" role="alert">
        <h2>
          {isForeign ? `You may not read the tenant “${tenant.value}”` : 'Whose traces do you want to see?'}
        </h2>
        <p>This server keeps the data of several tenants apart.</p>
        <div class="narrow">
          <TenantForm />
        </div>
      </div>
    );
  }
  return <RequestFailure error={error} />;
}

function shortenRange(length: number): void {
  const end = Math.floor(span().to / 1e3);
  const fixed = { from: String(end - length / 1e3), to: String(end) };
  change(written.value.to === 'now' ? { from: `now-${period(length / 1e3)}` } : fixed);
}

function RequestFailure({ error }: { error: Error }) {
  const rangeMax = error instanceof Refusal ? error.rangeMax : undefined;
  // An outage has many wordings, and none that the viewer could act on.
  const isOutage = error instanceof Refusal && [503, 504].includes(error.status);
  const { ref, isRepeated } = useRepetition<HTMLDivElement>(isOutage ? 'outage' : error.message);
  if (isRepeated) {
    return (
      <div ref={ref} class="notice repeated">
        Not available.
      </div>
    );
  }
  return (
    <div ref={ref} class="notice bad" role="alert">
      {isOutage ? (
        <Message text={error.message} summary="Clew cannot read its data right now." />
      ) : (
        <span>{error.message}</span>
      )}
      {rangeMax ? (
        <Button onClick={() => shortenRange(rangeMax)}>Show the last {period(rangeMax / 1e3)}</Button>
      ) : (
        <Button onClick={() => refreshed.value++}>Try again</Button>
      )}
    </div>
  );
}

/** Why an input or an action was refused. Nothing without a text. */
export function Alert(props: { text: string | undefined; class: string; inline?: boolean }) {
  const Tag = props.inline ? 'span' : 'p';
  return props.text ? (
    <Tag class={props.class} role="alert">
      {props.text}
    </Tag>
  ) : null;
}

/** Says that an answer lacks something, in the server's words. */
export function Lacking({ of }: { of: Incomplete | undefined }) {
  if (of?.status !== 'PARTIAL') return null;
  // `ExpiryNotice` says this once for the whole page.
  const isSaid = (part: string) => expiredUntil.value && part.includes('expired (retention)');
  const parts = (of.message ?? '').split('; ').filter(part => !isSaid(part));
  return parts.length > 0 ? <PartialNotice message={parts.join('; ')} /> : null;
}

/** What a complete answer says about its figures. */
export function Warning({ of }: { of: Incomplete | undefined }) {
  if (!of?.message || of.status === 'PARTIAL') return null;
  return <output class="notice">{of.message}</output>;
}

function PartialNotice({ message }: { message: string }) {
  const { ref, isRepeated } = useRepetition<HTMLOutputElement>(message);
  return (
    <output ref={ref} class="notice">
      <b>Incomplete</b> {!isRepeated && <Message text={message} summary="What is missing" />}
    </output>
  );
}

/** Advice of the server, in which commands and settings are in backticks. */
export function Advice({ text }: { text: string }) {
  return <>{text.split('`').map((part, at) => (at % 2 ? <code key={part}>{part}</code> : part))}</>;
}

export function ExpiryNotice() {
  if (!expiredUntil.value) return null;
  return (
    <output class="notice" aria-label="Expired spans">
      <span>
        <b>
          Spans until <Since time={expiredUntil.value} /> have expired.
        </b>{' '}
        Services, calls and errors are still counted, by whole hours. Traces, attributes and error messages
        are gone.
      </span>
    </output>
  );
}

/** The choice in the header is easy to forget, and would look like missing data. */
export function ScopeNotice() {
  const chosen = Object.entries({ environment: environment.value, namespace: namespace.value });
  const names = chosen.filter(([, name]) => name).map(([label, name]) => `the ${label} “${name}”`);
  if (names.length === 0) return null;
  return (
    <output class="notice" aria-label="Scope">
      <span>Only spans of {names.join(' and ')} are searched. Others are hidden.</span>
      <Button onClick={() => change(ALL_SCOPES)}>Include them</Button>
    </output>
  );
}

export function EstimateNotice({ when }: { when: boolean | undefined }) {
  if (!when) return null;
  return (
    <p class="faint estimate-notice">
      These figures are estimates: only a sample of the spans was kept, and each counts with its weight.
    </p>
  );
}

export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <h2>{title}</h2>
      {children}
    </div>
  );
}

export function EmptyCard(props: ComponentProps<typeof Empty>) {
  return (
    <Card>
      <Empty {...props} />
    </Card>
  );
}
