// Shows the links of `querier.link_patterns`.
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { KeyValue } from '../../api.ts';
import { useLoad } from '../../load.ts';
import { linkPatterns } from '../../session.ts';
import { Icon } from '../../shell/icon.tsx';
import { type Detail, hexOf, loadSpans } from '../whole.ts';
import { attributeLinks, frameLinks, type LinkSubject, type OutboundLink } from './link-patterns.ts';
import { foldStack } from './stack.ts';
import { rawText } from './values.ts';

/** The span that is shown. */
export const LinkContext = createContext<LinkSubject | undefined>(undefined);

export const subjectOf = (traceId: string, { span, resource }: Detail, at: number): LinkSubject => ({
  traceId,
  spanId: hexOf(span.spanId),
  at,
  attributes: [span.attributes ?? [], resource],
});

const within = (subject: LinkSubject, pairs: KeyValue[]) => ({
  ...subject,
  attributes: [pairs, ...subject.attributes],
});

function Links({ links, style = 'outbound-link' }: { links: OutboundLink[]; style?: string }) {
  return (
    <>
      {links.map(({ url, text }, at) => (
        <a key={at} class={style} href={url} target="_blank" rel="noreferrer">
          <Icon name="link" /> <span class="cut">{text}</span>
        </a>
      ))}
    </>
  );
}

/** `pairs` has the attribute, and those beside it. */
export function AttributeLinks({ name, pairs }: { name: string; pairs: KeyValue[] }) {
  const subject = useContext(LinkContext);
  return subject ? <Links links={attributeLinks(linkPatterns.value, name, within(subject, pairs))} /> : null;
}

export function FrameLinks({ frame }: { frame: string }) {
  const subject = useContext(LinkContext);
  return subject ? <Links links={frameLinks(linkPatterns.value, frame, subject)} /> : null;
}

/** Buttons with the links of an example of an error: those of its first frame that has any, and of its attributes. */
export function ExampleLinks({ traceId, spanId, at }: { traceId: string; spanId: string; at: number }) {
  const patterns = linkPatterns.value;
  const load = useLoad(patterns.length > 0 ? spanId : undefined, abort =>
    loadSpans(traceId, [spanId], abort),
  );
  const detail = load.value?.[0];
  if (!detail) return null;
  const subject = subjectOf(traceId, detail, at);
  const lists = [...(detail.span.events ?? []).map(event => event.attributes ?? []), ...subject.attributes];
  const stack = lists.flat().find(({ key }) => key?.endsWith('stacktrace'));
  const text = rawText(stack?.value);
  const frames = foldStack(text)?.flatMap(({ kind, entries }) => (kind === 'message' ? [] : entries)) ?? [];
  // Python prints the innermost frame last.
  if (text.includes('(most recent call last)')) frames.reverse();
  const links = [
    ...(frames.map(frame => frameLinks(patterns, frame, subject)).find(found => found.length > 0) ?? []),
    ...lists.flatMap(pairs =>
      pairs.flatMap(({ key }) => attributeLinks(patterns, key ?? '', within(subject, pairs))),
    ),
  ];
  const distinct = new Map(links.map(link => [link.url, link]));
  return <Links links={[...distinct.values()].slice(0, 10)} style="button" />;
}
