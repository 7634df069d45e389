// Completions with the names and values that the traces have.

import { attribute, json, seconds, textOf } from '../api.ts';
import type { SearchResponse, TagNamesV2, TagValuesV2, TypedValue } from '../generated/api.ts';
import { ROUTE } from '../generated/attributes.ts';
import { span, tenant } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import { type Context, contextAt } from './context.ts';
import { fieldName, fieldOfKey } from './keys.ts';
import { SERVICE_FIELD } from './syntax.ts';

export interface Completion {
  text: string;
  /** What is shown beside it. */
  note: string;
}

export interface Completions {
  from: number;
  options: Completion[];
}

const SHOWN_MAX = 50;

/** What may follow what, outside of the data. */
const STATIC: Record<Exclude<Context['wants'], 'field' | 'value'>, [string, string][]> = {
  start: [['{ ', 'spans that match']],
  operator: [
    ['= ', 'equal'],
    ['!= ', 'not equal'],
    ['=~ ', 'matches a regular expression'],
    ['!~ ', 'does not match'],
    ['> ', 'greater'],
    ['>= ', 'greater or equal'],
    ['< ', 'less'],
    ['<= ', 'less or equal'],
  ],
  joint: [
    ['&& ', 'and'],
    ['|| ', 'or'],
  ],
  stage: [
    ['rate()', 'chart: spans per second'],
    ['quantile_over_time(duration, .5, .99)', 'chart: percentiles'],
    ['histogram_over_time(duration)', 'chart: heatmap'],
    ['count_over_time()', 'chart: number of spans'],
    ['topk(10)', 'the highest series of a chart'],
    ['count() > ', 'number of spans'],
    ['avg(duration) > ', 'average'],
    ['max(duration) > ', 'longest'],
    ['sum(duration) > ', 'sum'],
    [`by(${SERVICE_FIELD})`, 'groups of spans'],
    [`select(span.${ROUTE[0]})`, 'shows a field'],
  ],
};

export async function complete(query: string, cursor: number, abort: AbortSignal): Promise<Completions> {
  if (!/^\s*[{(]/.test(query)) return completeTerm(query.slice(0, cursor), abort);
  const context = contextAt(query, cursor);
  const { wants, partial, from } = context;
  const options =
    wants === 'field'
      ? await fields(abort)
      : wants === 'value'
        ? await values(context.field ?? '', query.slice(0, from), abort)
        : STATIC[wants].map(([text, note]) => ({ text, note }));
  return { from, options: ranked(options, partial).slice(0, SHOWN_MAX) };
}

/** Outside of TraceQL: the name of an attribute once it has a dot, and the value after `key=`. */
async function completeTerm(before: string, abort: AbortSignal): Promise<Completions> {
  const [, key = '', partial] = /(?:^|[\s(])-?([\p{L}\d_.]+)(?:!?=(\S*))?$/u.exec(before) ?? [];
  const from = before.length - (partial ?? key).length;
  if (partial === undefined) {
    const known = key.includes('.') ? await fields(abort) : [];
    const options = known.map(({ text, note }) => ({
      text: `${text.replace(/^(span|resource)\./, '')}=`,
      note,
    }));
    const all = [...options, ...(await pathsBelow(key, known, abort))];
    const distinct = [...new Map(all.map(option => [option.text, option])).values()];
    return { from, options: ranked(distinct, key).slice(0, SHOWN_MAX) };
  }
  const field = (await fieldOfKey(key, abort)).replace(/^(json\()?any\./, '$1.');
  return { from, options: ranked(await values(field, '', abort), partial).slice(0, SHOWN_MAX) };
}

/** The paths to the values in JSON. Positions in arrays are left out, because a path without them means any. */
export function pathsIn(value: unknown, path = ''): string[] {
  if (Array.isArray(value)) return value.flatMap(element => pathsIn(element, path));
  if (typeof value !== 'object' || value === null) return path ? [path] : [];
  return Object.entries(value).flatMap(([key, inner]) => pathsIn(inner, `${path}.${key}`));
}

/** If a key begins with an attribute: the keys that lead into its JSON or its map, in the latest spans. */
async function pathsBelow(key: string, known: Completion[], signal: AbortSignal): Promise<Completion[]> {
  const nameOf = ({ text }: Completion) => text.replace(/^(span|resource|event)\./, '');
  const outer = known.findLast(field => key.startsWith(`${nameOf(field)}.`));
  if (!outer) return [];
  const whole = `json(${outer.text}, "")`;
  const parameters = { q: `{ ${whole} =~ "[{].*" }`, limit: 50, ...scopeQuery(), ...seconds(span()) };
  const { traces = [] } = await json<SearchResponse>('api/search', parameters, { signal });
  const spans = traces.flatMap(({ spanSets = [] }) => spanSets).flatMap(set => set.spans ?? []);
  return spans.flatMap(({ attributes = [] }) => {
    const value = attribute(attributes, whole);
    const texts = (value?.arrayValue?.values ?? [value]).map(textOf);
    const paths = texts.flatMap(text => (text.startsWith('{') ? pathsIn(JSON.parse(text)) : []));
    return paths.map(path => ({ text: `${nameOf(outer)}${path}=`, note: 'JSON' }));
  });
}

/** Those that contain what is typed, best first: at their beginning, at that of a word, anywhere. */
export function ranked(options: Completion[], partial: string): Completion[] {
  const typed = partial.replace(/^["`]/, '').toLowerCase();
  if (!typed) return options;
  const rank = ({ text }: Completion) => {
    const at = text.toLowerCase().indexOf(typed);
    if (at < 0) return 3;
    return at === 0 ? 0 : /[."\s:_]/.test(text[at - 1] ?? '') ? 1 : 2;
  };
  const found = options.map(option => ({ option, rank: rank(option) })).filter(each => each.rank < 3);
  found.sort((a, b) => a.rank - b.rank);
  return found.filter(({ option }) => option.text !== partial).map(({ option }) => option);
}

/** By whether they are from a sample. */
const known = new Map<boolean, { at: number; tenant: string; fields: Promise<Completion[]> }>();

/** Every field there is, or those in a `sample` of many spans. Asked for at most once in half a minute. */
export function fields(abort?: AbortSignal, sample = false): Promise<Completion[]> {
  const last = known.get(sample);
  if (last?.tenant === tenant.value && Date.now() - last.at < 3e4) return last.fields;
  const asked = json<TagNamesV2>('api/v2/search/tags', { limit: 2000, sample }).then(({ scopes }) =>
    scopes.flatMap(({ name, tags = [] }) => tags.map(tag => ({ text: fieldName(name, tag), note: name }))),
  );
  known.set(sample, { at: Date.now(), tenant: tenant.value, fields: asked });
  asked.catch(() => known.delete(sample));
  abort?.throwIfAborted();
  return asked;
}

/** A value as TraceQL writes it. */
export function literal({ type, value }: TypedValue): string {
  return type === 'string' ? JSON.stringify(value) : value;
}

/** Values of a field on the spans that `filter` finds. */
async function valuesOf(field: string, filter: string, abort?: AbortSignal): Promise<TypedValue[]> {
  const path = `api/v2/search/tag/${encodeURIComponent(field)}/values`;
  const answer = await json<TagValuesV2>(path, { q: filter, ...scopeQuery(), limit: 500 }, { signal: abort });
  return answer.tagValues ?? [];
}

async function values(field: string, before: string, abort: AbortSignal): Promise<Completion[]> {
  const found = await valuesOf(field, before, abort);
  return found.map(tag => ({ text: literal(tag), note: tag.type === 'string' ? '' : tag.type }));
}
