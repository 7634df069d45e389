// Why a span matched: its excerpts and attributes, cut into the parts to mark and the rest.
import { type KeyValue, textOf } from '../api.ts';
import { escapeRegex, nestedTokens, unquote } from '../traceql/syntax.ts';

const HIGHLIGHT = 'clew.highlight';
/** How much text stays before the first match, so that it is visible in a narrow column. */
const LEAD_MAX = 32;

export interface Segment {
  text: string;
  marked: boolean;
}

export interface Excerpt {
  field: string;
  segments: Segment[];
}

/** The phrases that a query looks for. */
export function phrasesOf(query: string): string[] {
  return nestedTokens(query)
    .filter(
      ({ kind }, at, all) => kind === 'text' && ['{', '(', '&&', '||'].includes(all[at - 1]?.text ?? ''),
    )
    .map(({ text }) => unquote(text));
}

/**
 * The attributes of a span in a search result, those with a match first. The server gives one position for
 * each field; `phrases` are also marked wherever else they are in these excerpts.
 */
export function excerptsOf(attributes: KeyValue[], phrases: string[]): Excerpt[] {
  const highlight = textOf(attributes.findLast(({ key }) => key === HIGHLIGHT)?.value);
  const positions = new Map<string, [number, number]>();
  for (const [, field = '', from, to] of highlight.matchAll(/(.+?)\[(\d+):(\d+)\](?: |$)/gs)) {
    positions.set(field, [Number(from), Number(to)]);
  }
  return attributes
    .filter(({ key }) => key !== HIGHLIGHT)
    .toSorted((a, b) => Number(positions.has(b.key)) - Number(positions.has(a.key)))
    .map(({ key, value }) => {
      const [text, position] = [textOf(value), positions.get(key)];
      return {
        field: key,
        segments: position ? segmentsOf(text, position, phrases) : [{ text, marked: false }],
      };
    });
}

function segmentsOf(text: string, [from, to]: [number, number], phrases: string[]): Segment[] {
  const characters = [...text];
  const marks = characters.map((_, at) => at >= from && at < to);
  for (const phrase of phrases.filter(each => each.length > 2)) {
    for (const match of text.matchAll(new RegExp(escapeRegex(phrase), 'giu'))) {
      const start = [...text.slice(0, match.index)].length;
      marks.fill(true, start, start + [...match[0]].length);
    }
  }
  const skipped = Math.max(0, marks.indexOf(true) - LEAD_MAX);
  const segments: Segment[] = skipped > 0 ? [{ text: '…', marked: false }] : [];
  for (const [at, character] of characters.entries()) {
    if (at < skipped) continue;
    const [last, marked] = [segments.at(-1), marks[at] ?? false];
    if (last?.marked === marked) last.text += character;
    else segments.push({ text: character, marked });
  }
  return segments;
}
