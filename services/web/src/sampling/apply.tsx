// Applies rules that were tried. The server checks who may do this.
import { useSignal } from '@preact/signals';
import type { SamplingForecast } from '../generated/api.ts';
import { Card } from '../shell/components.tsx';
import { period } from '../time.ts';
import { applyRules } from './forecast.ts';

export function ApplyRules({ found, onApplied }: { found: SamplingForecast; onApplied: () => void }) {
  const status = useSignal<{ isBusy?: boolean; problem?: string }>({});
  const [first] = found.stages;
  const consequences = [
    found.current.rules.length > 0 && 'The current rules are replaced.',
    first
      ? `These rules remove traces that are older than ${period(first.after_seconds)}, in all stored data and not only in this time range. Removal cannot be undone.`
      : 'These rules remove nothing, and bring back nothing that was removed.',
    !found.keeps_failed_traces && 'Traces with errors can be removed, too.',
  ]
    .filter(Boolean)
    .join(' ');
  const apply = async () => {
    if (!confirm(`Apply the rules? ${consequences}`)) return;
    status.value = { isBusy: true };
    try {
      await applyRules(found);
    } catch (error) {
      status.value = { problem: (error as Error).message };
      return;
    }
    onApplied();
  };
  return (
    <Card title="Apply" hint="needs the right “operate”">
      <div class="sampling-editor">
        <p>{consequences}</p>
        {status.value.problem && (
          <p class="notice bad" role="alert">
            {status.value.problem}
          </p>
        )}
        <div class="toolbar">
          <button type="button" class="primary" disabled={status.value.isBusy} onClick={apply}>
            Apply rules
          </button>
        </div>
      </div>
    </Card>
  );
}
