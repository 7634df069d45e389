// A rule to paste into the configuration.
import type { SuggestedRule } from '../generated/api.ts';
import { Copy } from '../shell/copy.tsx';
import { Advice } from '../shell/notices.tsx';

export function Rule({ rule }: { rule: SuggestedRule }) {
  return (
    <div class="usage-rule">
      <div>
        <pre>{rule.yaml}</pre>
        <Copy text={rule.yaml} title="Copy the rule" />
      </div>
      <p class="faint">
        <Advice text={rule.effect} />
      </p>
    </div>
  );
}
