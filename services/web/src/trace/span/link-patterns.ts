// Links from attributes and stack frames to other tools, by the setting `querier.link_patterns`.
import type { KeyValue } from '../../api.ts';
import type { LinkPattern } from '../../generated/api.ts';
import { parseFrame } from './stack.ts';
import { firstText } from './values.ts';

/** A dashboard should show what happened around a span. */
const MARGIN_MS = 15 * 60_000;
/** Servers commonly refuse longer addresses. */
const URL_CHARS_MAX = 8_000;
const PLACEHOLDER = /#\{([^{}]+)\}/g;

/** Where placeholders get their values from. */
export interface LinkSubject {
  traceId: string;
  spanId: string;
  /** Milliseconds since 1970. */
  at: number;
  /** The first list that has a key counts. */
  attributes: KeyValue[][];
}

export interface OutboundLink {
  url: string;
  text: string;
}

function valuesOf({ traceId, spanId, at, attributes }: LinkSubject, frame: [string, string][] = []) {
  const time = (by: number) => new Date(Math.max(0, at + by)).toISOString();
  const own = new Map([
    ...frame,
    ['traceId', traceId],
    ['trace.traceID', traceId],
    ['spanId', spanId],
    ['from', time(-MARGIN_MS)],
    ['to', time(MARGIN_MS)],
  ]);
  return (name: string) =>
    own.get(name) ?? attributes.map(pairs => firstText(pairs, [name])).find(Boolean) ?? '';
}

/** Nothing if the value would change the path around it: browsers resolve dots even if they are escaped. */
function escapeValue(name: string, value: string): string | undefined {
  const segments = name === 'frame.path' ? value.split('/') : [value];
  if (value === '' || /\p{Cs}/u.test(value) || segments.some(each => /^\.\.?$/.test(each))) return undefined;
  // Quotes and parentheses end a value in the addresses of Kibana.
  const escapeRest = (sign: string) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`;
  return segments.map(each => encodeURIComponent(each).replace(/[!'()*]/g, escapeRest)).join('/');
}

/** As in Jaeger, there is no link if a placeholder has no value. */
function fill({ url, text }: LinkPattern, find: (name: string) => string): OutboundLink[] {
  let isComplete = true;
  const replace = (template: string, convert: (name: string) => string | undefined) =>
    template.replace(PLACEHOLDER, (_, name: string) => {
      const value = convert(name.trim());
      isComplete &&= Boolean(value);
      return value ?? '';
    });
  const [address, label] = [replace(url, name => escapeValue(name, find(name))), replace(text, find)];
  const host = /^https?:\/\/([^/?#]+)/.exec(address)?.[1];
  if (!isComplete || !host || address.length > URL_CHARS_MAX) return [];
  return [{ url: address, text: label.slice(0, 200) || host }];
}

export const attributeLinks = (patterns: LinkPattern[], key: string, subject: LinkSubject) =>
  patterns
    .filter(pattern => pattern.type === 'attribute' && pattern.key === key)
    .flatMap(pattern => fill(pattern, valuesOf(subject)));

/** A pattern without a prefix is for the frames of the application. */
export function frameLinks(patterns: LinkPattern[], text: string, subject: LinkSubject): OutboundLink[] {
  const forFrames = patterns.filter(pattern => pattern.type === 'frame');
  const frame = forFrames.length > 0 && parseFrame(text);
  if (!frame) return [];
  return forFrames.flatMap(pattern => {
    if (pattern.prefix ? !frame.path.startsWith(pattern.prefix) : frame.isLibrary) return [];
    const path = frame.path.slice(pattern.prefix.length).replace(/^\/+/, '');
    const values: [string, string][] = [
      ['frame.path', path],
      ['frame.file', frame.path.split('/').at(-1) ?? ''],
      ['frame.line', frame.line],
    ];
    return fill(pattern, valuesOf(subject, values));
  });
}
