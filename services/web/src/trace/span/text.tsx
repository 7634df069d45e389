// Texts of any length: only their beginning is laid out until the viewer asks for more.
import { useSignal } from '@preact/signals';
import { useLoad } from '../../load.ts';
import { Button } from '../../shell/components.tsx';
import { countOf } from '../../time.ts';
import { beginningOf } from './values.ts';

const FIRST_CHARS = 900;
const FIRST_LINES = 16;
const STEP_CHARS = 100_000;

export type Language = 'json' | 'sql';

/** What stands out in formatted text: the keys of JSON, and the clauses of SQL. */
const EMPHASIS: Record<Language, RegExp> = {
  json: /(?=")(?<=^ +)("[^"\n]*":)/m,
  sql: /^([A-Za-z][A-Za-z ]*)$/m,
};

function firstLength(text: string): number {
  const { length } = text.slice(0, FIRST_CHARS).split('\n', FIRST_LINES).join('\n');
  // A button would take as much room as the rest.
  return text.length - length < 80 ? text.length : length;
}

export function LongText({ text, language }: { text: string; language?: Language | undefined }) {
  const steps = useSignal(0);
  const length = firstLength(text) + steps.value * STEP_CHARS;
  const left = text.length - length;
  const shown = left > 0 ? beginningOf(text, length) : text;
  const pieces = language && steps.value < 2 ? shown.split(EMPHASIS[language]) : [shown];
  return (
    <>
      <div class={steps.value > 0 ? 'span-text expanded' : 'span-text'}>
        {pieces.map((piece, at) => (at % 2 === 1 ? <b key={at}>{piece}</b> : piece))}
        {left > 0 && '…'}
      </div>
      {left > 0 && (
        <Button class="plain span-more" onClick={() => steps.value++}>
          Show more ({countOf(left, 'character')} left)
        </Button>
      )}
      {steps.value > 0 && (
        <Button class="plain span-more" onClick={() => (steps.value = 0)}>
          Show less
        </Button>
      )}
    </>
  );
}

export const looksLikeJson = (text: string) => /^\s*(\{\s*"|\[\s*[[{"\d-])/.test(text);

/** The text formatted, once the formatter is loaded; nothing if it cannot be. `system` names the SQL dialect. */
export function useFormatted(text: string, language: Language | undefined, system = ''): string | undefined {
  const format = async () =>
    language === 'json'
      ? (await import('./json.ts')).formatJson(text)
      : (await import('./sql.ts')).formatSql(text, system);
  return useLoad(language && text, format, { refresh: false }).value;
}
