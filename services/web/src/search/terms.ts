// The search syntax for those who do not write TraceQL: words, "phrases" and `key=value`.
import { HTTP_CODE } from '../generated/attributes.ts';
import { inScope, SERVICE_FIELD } from '../traceql/compose.ts';
import type { Condition } from '../traceql/conditions.ts';
import { ALIASES, fieldsOfKey, STRING_INTRINSIC } from '../traceql/keys.ts';
import { quote, unquote } from '../traceql/syntax.ts';

export type Term = { source: string; at: number } & (
  | { kind: 'or' }
  | { kind: 'word' | 'phrase'; text: string; negated: boolean }
  | { kind: 'comparison'; key: string; operator: string; value: string; quoted: boolean }
);
type Comparison = Extract<Term, { kind: 'comparison' }>;

const HTTP_STATUS = [...inScope('span', HTTP_CODE), '.status'];
const KEYWORDS = new Map([
  ['status', ['error', 'ok', 'unset']],
  ['kind', ['server', 'client', 'producer', 'consumer', 'internal', 'unspecified']],
]);
const DURATION_INTRINSIC = /^((span:|trace:)?duration|traceDuration|event:timeSinceStart)$/;

/** The server takes 64 phrases and regular expressions, and phrases of 2,048 bytes. */
const WORDS_MAX = 32;
const PHRASE_CHARACTERS_MAX = 500;

const QUOTED = String.raw`"(?:\\.|[^"\\])*"|“[^”]*”|'[^']*'(?!\S)`;
const KEY = String.raw`[\p{L}_.@](?:[\p{L}\d_.@:-]|(?<=\.)"(?:\\.|[^"\\])*")*`;
const TIME_UNIT = '(?:ns|[uµ]s|ms|s|secs?|seconds?|m|mins?|minutes?|h|hours?)';
const VALUE = String.raw`${QUOTED}|(?<=[dD]uration\s*[<>=]+\s*)[\d.]+ ${TIME_UNIT}(?!\S)|\S+`;
const TERM = new RegExp(
  [
    String.raw`(?<key>${KEY})\s*(?<operator>!=|=~|!~|[<>=]=|[<>=])\s*(?<value>${VALUE})`,
    String.raw`(?<label>service|operation|env|version|status|kind):(?<labelValue>${QUOTED}|\S+)`,
    `(?<minus>[-!])?(?<phrase>${QUOTED})`,
    String.raw`\S+`,
  ].join('|'),
  'gu',
);
const IS_QUOTED = new RegExp(`^(?:${QUOTED})$`, 'u');
/** Punctuation around a word of a pasted message, which the stored text may not have there. */
const PUNCTUATION = /^["'`“‘([{<,;:]+|["'`”’)\]}>,;:.!?…]+$/gu;

export function parseTerms(text: string): Term[] {
  return [...text.matchAll(TERM)].flatMap((match): Term | [] => {
    const { key, operator = '=', value, label, labelValue, minus, phrase } = match.groups ?? {};
    const [source, at] = [match[0], match.index];
    const given = value ?? labelValue;
    if (given !== undefined) {
      const quoted = IS_QUOTED.test(given);
      const compared = { key: key ?? label ?? '', operator: operator === '==' ? '=' : operator };
      const bare = given.replace(/(?<=.)[,;]$/, '');
      return { source, at, kind: 'comparison', ...compared, value: quoted ? unquote(given) : bare, quoted };
    }
    if (phrase !== undefined) {
      return phrase.length > 2 ? { source, at, kind: 'phrase', text: unquote(phrase), negated: !!minus } : [];
    }
    if (source === 'OR' || source === '||') return { source, at, kind: 'or' };
    // Not `-1` or `-v`, which are parts of messages.
    const negated = /^-\p{L}{3}/u.test(source);
    const word = source.slice(Number(negated)).replace(PUNCTUATION, '');
    const isNoise = source === 'AND' || /^[\p{P}\p{Sm}]*$/u.test(word);
    return isNoise ? [] : { source, at, kind: 'word', text: word, negated };
  });
}

export interface Translation {
  /** All of them must hold. */
  expressions: string[];
  /** Says what was left out. */
  note?: string;
}

export function translateTerms(all: Term[]): Translation {
  const words = [...new Set(all.flatMap(term => (term.kind === 'word' ? term.text : [])))];
  const kept = new Set(words.toSorted((a, b) => b.length - a.length).slice(0, WORDS_MAX));
  const terms = all.filter(term => term.kind !== 'word' || kept.has(term.text));
  const groups: string[][] = [];
  for (const [at, term] of terms.entries()) {
    if (term.kind === 'or') continue;
    const alternatives =
      term.kind === 'comparison'
        ? comparisonsOf(term, words.length > 0)
        : textMatches(term, words.length === 1);
    const previous = terms[at - 1]?.kind === 'or' ? groups.at(-1) : undefined;
    if (previous) previous.push(...alternatives);
    else groups.push(alternatives);
  }
  const expressions = groups.map(group =>
    group.length > 1 && groups.length > 1 ? `(${group.join(' || ')})` : group.join(' || '),
  );
  const translation = { expressions: [...new Set(expressions)] };
  if (words.length > WORDS_MAX) {
    return { ...translation, note: `Searched for the ${WORDS_MAX} longest of ${words.length} words.` };
  }
  const isCut = terms.some(term => 'text' in term && [...term.text].length > PHRASE_CHARACTERS_MAX);
  if (!isCut) return translation;
  return { ...translation, note: `Searched for the first ${PHRASE_CHARACTERS_MAX} characters of a phrase.` };
}

const phraseOf = (text: string) => quote([...text].slice(0, PHRASE_CHARACTERS_MAX).join(''));

/** Whether TraceQL reads this text as the same number. Longer ones may overflow, and `007` is a name. */
const isNumber = (text: string) => /^-?(0|[1-9]\d{0,17})(\.\d+)?$/.test(text);

function textMatches(term: Extract<Term, { text: string }>, isOnlyWord: boolean): string[] {
  const { kind, text, negated } = term;
  const phrase = phraseOf(text);
  if (negated) return [`!${phrase}`];
  if (kind === 'phrase') return [phrase];
  const ids = [
    ...(/^[0-9a-f]{14,16}$/i.test(text) ? [`span:id = ${phrase}`] : []),
    ...(/^[0-9a-f]{14,32}$/i.test(text) ? [`trace:id = ${phrase}`] : []),
  ];
  if (!isNumber(text)) return [...ids, phrase];
  // As a substring, a short number is in nearly every address and name of a pod.
  return [...ids, `.* = ${text}`, isOnlyWord && text.length < 4 ? `.* = ${phrase}` : phrase];
}

/** The comparison of an intrinsic that has a type of its own, if the value has that type. */
function intrinsicCondition({ key, operator, value }: Comparison): Condition | undefined {
  const [name, lower] = [key.toLowerCase().replace(/^span:/, ''), value.toLowerCase()];
  const isEquality = operator === '=' || operator === '!=';
  if (name === 'error' && isEquality && (lower === 'true' || lower === 'false')) {
    return {
      field: 'status',
      operator: (lower === 'true') === (operator === '=') ? '=' : '!=',
      value: 'error',
    };
  }
  if (isEquality && KEYWORDS.get(name)?.includes(lower)) return { field: name, operator, value: lower };
  const field = name === 'duration' ? name : key;
  if (!DURATION_INTRINSIC.test(field) || !/^\.?\d/.test(value)) return undefined;
  const time = lower
    .replace(' ', '')
    .replace(/(?<=\d)(s)ec\w*$|(?<=\d)(m)in\w*$|(?<=\d)(h)our\w*$/, '$1$2$3');
  return { field, operator, value: /\d$/.test(time) ? `${time}ms` : time };
}

function fieldsOf({ key, value }: Comparison): string[] {
  if (key === 'status' && isNumber(value)) return HTTP_STATUS;
  // Not a keyword of the intrinsic, so this is about an attribute of that name.
  return KEYWORDS.has(key.toLowerCase()) ? [`.${key}`] : fieldsOfKey(key);
}

/** The ways in which a span can match `key=value`. */
function comparisonsOf(term: Comparison, isAmongWords: boolean): string[] {
  const intrinsic = intrinsicCondition(term);
  if (intrinsic) return [`${intrinsic.field} ${intrinsic.operator} ${intrinsic.value}`];
  const fields = fieldsOf(term);
  const comparisons = fields.flatMap(field => tests(field, term).map(test => `${field} ${test}`));
  // In `rpc error: code = Unavailable`, this is a part of a message.
  const mayBeText = isAmongWords && fields.at(-1) === `.${term.key}` && !term.key.includes('.');
  return mayBeText ? [...comparisons, phraseOf(term.source.replace(PUNCTUATION, ''))] : comparisons;
}

/** Operators with values, of which a field must pass one. An attribute may have `42` as a number or as text. */
function tests(field: string, { operator, value, quoted }: Comparison): string[] {
  const asText = `${operator} ${quote(value)}`;
  if (quoted || operator.endsWith('~')) return [asText];
  const isEquality = operator === '=' || operator === '!=';
  if (isEquality && value === 'nil') return [`${operator} nil`];
  if (isEquality && value === '*') return [operator === '=' ? '!= nil' : '= nil'];
  if (isEquality && value.includes('*')) {
    const pattern = value.replace(/[\\^$.|?+()[\]{}]/g, '\\$&').replaceAll('*', '.*');
    return [`${operator === '=' ? '=~' : '!~'} ${quote(pattern)}`];
  }
  if (STRING_INTRINSIC.test(field) || field === SERVICE_FIELD) return [asText];
  if (!isEquality) return [isNumber(value) ? `${operator} ${value}` : asText];
  if (/^(true|false)$/i.test(value)) return [`${operator} ${value.toLowerCase()}`, asText];
  return isNumber(value) ? [`${operator} ${value}`, asText] : [asText];
}

/** The condition that a term stands for, in the form in which a facet would add it. */
export function conditionOf(term: Term): Condition | undefined {
  if (term.kind !== 'comparison') return undefined;
  const [field = term.key] = fieldsOf(term);
  const [test = ''] = tests(field, term);
  const [operator = '', value = ''] = test.split(/ (.*)/s);
  return intrinsicCondition(term) ?? { field, operator, value };
}

/** A condition as a term. */
export function formatTerm({ field, operator, value }: Condition): string {
  const alias = [...ALIASES].find(([, fields]) => fields.length === 1 && fields[0] === field)?.[0];
  const isPlain = /^"(?!(true|false|nil)")\p{L}[\p{L}\d_./-]*"$/iu.test(value);
  return `${alias ?? field}${operator}${isPlain ? value.slice(1, -1) : value}`;
}
