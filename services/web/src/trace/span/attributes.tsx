// A list of attributes. Each value can be copied and searched for; JSON, SQL and stack traces are formatted.
import { useMemo } from 'preact/hooks';
import type { KeyValue } from '../../api.ts';
import { DATABASE_SYSTEM } from '../../generated/attributes.ts';
import { href, span } from '../../route.ts';
import { Button } from '../../shell/components.tsx';
import { Copy } from '../../shell/copy.tsx';
import { Icon } from '../../shell/icon.tsx';
import { useToggle } from '../../toggle.ts';
import { Limited } from '../limited.tsx';
import { AttributeLinks } from './outbound-links.tsx';
import { foldStack } from './stack.ts';
import { StackTrace } from './stack-trace.tsx';
import { type Language, LongText, looksLikeJson, useFormatted } from './text.tsx';
import { filterFor, firstText, rawText, type Scope } from './values.ts';

/** Longer values get the whole width of the panel. */
const INLINE_CHARS_MAX = 60;
const SQL_KEY = /(^|[._])(statement|query|sql)([._]text)?$/i;
const SQL_START =
  /^\s*(\/\*|\(?(select|insert|update|delete|with|merge|replace|upsert|create|alter|explain)\s)/i;
const HALF_HOUR = 18e5;

interface AttributesProps {
  scope: Scope;
  pairs: KeyValue[];
  /** When the trace began, in milliseconds since 1970. */
  at: number;
}

export function Attributes({ scope, pairs, at }: AttributesProps) {
  const sorted = useMemo(
    () =>
      pairs
        .map(pair => ({ ...pair, key: pair.key ?? '' }))
        .sort((a, b) => rank(a) - rank(b) || a.key.localeCompare(b.key)),
    [pairs],
  );
  if (pairs.length === 0) return null;
  const system = firstText(pairs, DATABASE_SYSTEM);
  return (
    <dl class="span-attributes">
      <Limited items={sorted} limit={150}>
        {(pair, number) => (
          <Attribute
            key={number}
            pair={pair}
            pairs={pairs}
            search={searchHref(scope, pair, at)}
            system={system}
          />
        )}
      </Limited>
    </dl>
  );
}

/** A stack trace comes last, so that the type and message of its exception are seen first. */
const rank = ({ key }: KeyValue) => (key.endsWith('stacktrace') ? 1 : 0);

/** The search keeps the time range, unless the trace lies outside of it. */
function searchHref(scope: Scope, pair: KeyValue, at: number): string | undefined {
  const q = filterFor(scope, pair);
  if (!q) return undefined;
  const { from, to } = span();
  if (at >= from && at <= to) return href('search', { q });
  const around = (by: number) => new Date(Math.max(0, at + by)).toISOString();
  return href('search', { q, from: around(-HALF_HOUR), to: around(HALF_HOUR) });
}

function languageOf({ key, value }: KeyValue, text: string): Language | undefined {
  if (value?.arrayValue && text.length <= INLINE_CHARS_MAX) return undefined;
  if (looksLikeJson(text)) return 'json';
  return SQL_KEY.test(key) && SQL_START.test(text) ? 'sql' : undefined;
}

function Attribute(props: { pair: KeyValue; pairs: KeyValue[]; search: string | undefined; system: string }) {
  const { pair, pairs, search, system } = props;
  const [isRaw, toggle] = useToggle();
  const text = useMemo(() => rawText(pair.value), [pair.value]);
  const language = languageOf(pair, text);
  const stack = useMemo(() => (language ? undefined : foldStack(text)), [text, language]);
  const formatted = useFormatted(text, language, system);
  const isBlock = formatted !== undefined || text.length > INLINE_CHARS_MAX || text.includes('\n');
  const pretty = isRaw ? undefined : formatted;
  return (
    <div class={isBlock ? 'span-attribute block' : 'span-attribute'}>
      <dt>{breakable(pair.key)}</dt>
      <dd class="span-value">
        {stack && !isRaw ? (
          <StackTrace blocks={stack} />
        ) : text === '' ? (
          <i class="faint">empty</i>
        ) : (
          <LongText text={pretty ?? text} language={pretty ? language : undefined} />
        )}
        <AttributeLinks name={pair.key} pairs={pairs} />
      </dd>
      <dd class="span-actions">
        {(stack || formatted) && (
          <Button class="small" aria-pressed={isRaw} onClick={toggle}>
            Raw
          </Button>
        )}
        <Copy text={text} title="Copy the value" />
        {search && (
          <a href={search} title="Search for this value">
            <Icon name="search" />
          </a>
        )}
      </dd>
    </div>
  );
}

/** A key that wraps after its dots rather than within a word. */
const breakable = (key: string) => key.split(/(?<=\w\.)/).flatMap((part, at) => [part, <wbr key={at} />]);
