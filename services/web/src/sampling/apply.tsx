// Applies rules that were tried, or returns to those in the settings. The server checks who may do this.
import type { ComponentChildren } from 'preact';
import { once, useAction } from '../action.ts';
import { hasStatus } from '../api.ts';
import type { CurrentSamplingRules, SamplingForecast } from '../generated/api.ts';
import { refreshed } from '../route.ts';
import { Button, Card } from '../shell/components.tsx';
import { period } from '../time.ts';
import { applyRules, removeRules } from './forecast.ts';

interface ApplyProps {
  found: SamplingForecast;
  /** Whether the current rules are no longer those that the viewer began with. */
  haveChanged: boolean;
  onApplied: () => void;
}

export function ApplyRules({ found, haveChanged, onApplied }: ApplyProps) {
  const [first] = found.stages;
  const consequences = [
    haveChanged && 'Someone else has changed the current rules since you began: look at them first.',
    found.current.rules.length > 0 && 'The current rules are replaced.',
    first
      ? `These rules remove traces that are older than ${period(first.after_seconds)}, in all stored data and not only in this time range. Removal cannot be undone.`
      : 'These rules remove nothing, and bring back nothing that was removed.',
    !found.keeps_failed_traces && 'Traces with errors can be removed, too.',
  ]
    .filter(Boolean)
    .join(' ');
  return (
    <Card title="Apply" hint="needs the right “operate”">
      <RulesChange
        label="Apply rules"
        question={`Apply the rules? ${consequences}`}
        send={() => applyRules(found).then(onApplied)}
        isPrimary
      >
        <p>{consequences}</p>
      </RulesChange>
    </Card>
  );
}

export function ConfiguredRules({
  current,
  onApplied,
}: {
  current: CurrentSamplingRules;
  onApplied: () => void;
}) {
  const rules = current.overridden_rules;
  if (!rules) return null;
  const consequence =
    rules.length > 0
      ? 'They remove traces that reach their ages from now on. Removal cannot be undone.'
      : 'There are none, so every trace stays until it expires.';
  return (
    <Card title="Rules in the settings" hint="not in use, because the current rules take their place">
      <RulesChange
        label="Use the settings again"
        question={`Discard the current rules, and use those in the settings? ${consequence}`}
        send={() => removeRules(current).then(onApplied)}
      >
        {rules.length > 0 ? <pre class="sampling-rules">{rules.join('\n')}</pre> : <p>{consequence}</p>}
      </RulesChange>
    </Card>
  );
}

interface ChangeProps {
  label: string;
  question: string;
  send: () => Promise<void>;
  isPrimary?: boolean;
  children: ComponentChildren;
}

function RulesChange({ label, question, send, isPrimary, children }: ChangeProps) {
  const { run, isBusy, problem } = useAction();
  const change = async () => {
    if (!confirm(question)) return;
    await send().catch(error => {
      if (!hasStatus(error, 412)) throw error;
      throw new Error('Someone else has changed the rules meanwhile, so yours were not applied.');
    });
  };
  return (
    <div class="sampling-editor">
      {children}
      {problem && (
        <p class="notice bad" role="alert">
          {problem}
          <Button onClick={() => refreshed.value++}>Show the current rules</Button>
        </p>
      )}
      <div class="toolbar">
        <Button class={isPrimary ? 'primary' : ''} disabled={isBusy} onClick={once(() => run(change))}>
          {label}
        </Button>
      </div>
    </div>
  );
}
