// A rule to paste into the configuration.
import type { SuggestedRule } from '../generated/api.ts';
import { Copy } from '../shell/copy.tsx';

export function Rule({ rule }: { rule: SuggestedRule }) {
  return (
    <div class="usage-rule">
      <div>
        <pre>{rule.yaml}</pre>
        <Copy text={rule.yaml} title="Copy the rule" />
      </div>
      <p class="faint">
        {rule.effect.split('`').map((part, at) => (at % 2 ? <code key={part}>{part}</code> : part))}
      </p>
    </div>
  );
}
