// Indents JSON by changing only white space, so that big integers, order and duplicate keys survive.
import { format, visit } from 'jsonc-parser';

const CHARS_MAX = 1_000_000;
/** Indentation grows with the square of the depth. */
const DEPTH_MAX = 40;

/** Nothing if the text is not JSON, or is too large or too deep. */
export function formatJson(text: string): string | undefined {
  if (text.length > CHARS_MAX || !isShallowJson(text)) return undefined;
  // The library's `applyEdits` copies the text for each edit.
  let [formatted, end] = ['', 0];
  for (const { offset, length, content } of format(text, undefined, { insertSpaces: true, tabSize: 2 })) {
    formatted += text.slice(end, offset) + content;
    end = offset + length;
  }
  return formatted + text.slice(end);
}

function isShallowJson(text: string): boolean {
  let depth = 0;
  const enter = () => {
    if (++depth > DEPTH_MAX) throw new RangeError('JSON is nested too deeply');
  };
  const leave = () => {
    depth--;
  };
  try {
    JSON.parse(text);
    visit(text, { onObjectBegin: enter, onArrayBegin: enter, onObjectEnd: leave, onArrayEnd: leave });
    return true;
  } catch {
    return false;
  }
}
