// TraceQL cut into pieces, well enough to colour it and to complete it while it is typed. Whether a query is
// right is for the server to say.

export type Kind = 'space' | 'text' | 'number' | 'name' | 'keyword' | 'operator' | 'bracket' | 'other';

export interface Token {
  kind: Kind;
  text: string;
  /** Where it begins in the query. */
  at: number;
}

const TEXT = /"(?:\\.|[^"\\])*"|`[^`]*`/.source;
const call = (field: string) => `(?:json|pattern)\\(\\s*(?:${field})\\s*(?:,\\s*(?:${TEXT})\\s*)?\\)`;
const PLAIN_FIELD = `(?:[^\\s(),"\`]|${TEXT})+`;
/** A whole call of `json` or `pattern` stands wherever the name of a field does. They nest four deep. */
const FUNCTION = [1, 2, 3].reduce(inner => call(`${inner}|${PLAIN_FIELD}`), call(PLAIN_FIELD));

const PIECES: [Kind, RegExp][] = [
  ['name', new RegExp(FUNCTION, 'y')],
  ['space', /\s+/y],
  ['text', /"(?:\\.|[^"\\])*"?|`[^`]*`?/y],
  ['number', /\d[\w.µ]*/y],
  ['bracket', /[{}()]/y],
  ['operator', /&&|\|\||&?(?:>>|<<)|![=~><]{1,2}|=~|[<>]=|[=<>!~|+\-*/%^&,]/y],
  ['name', /(?:[^\s{}()=~!<>&|^,"`+*%]|"(?:\\.|[^"\\])*"?)+/y],
  ['other', /./sy],
];

const KEYWORDS = new Set(['true', 'false', 'nil', 'error', 'ok', 'unset', 'server', 'client', 'producer']);
KEYWORDS.add('consumer').add('internal').add('unspecified');

export function tokens(query: string): Token[] {
  const found: Token[] = [];
  let at = 0;
  while (at < query.length) {
    for (const [kind, pattern] of PIECES) {
      pattern.lastIndex = at;
      const text = pattern.exec(query)?.[0];
      if (!text) continue;
      found.push({ kind: kind === 'name' && KEYWORDS.has(text) ? 'keyword' : kind, text, at });
      at += text.length;
      break;
    }
  }
  return found;
}

/** The offset of a line and column, both counted from 1 and in characters, not in UTF-16. */
export function offsetOf(query: string, line: number, column: number): number {
  const lines = query.split('\n');
  const before = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  const within = [...(lines[line - 1] ?? '')].slice(0, column - 1).join('').length;
  return Math.min(before + within, query.length);
}
