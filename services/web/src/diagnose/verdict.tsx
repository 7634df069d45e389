// The verdict of a diagnosis, which the home page and the diagnose page both lead with.
import type { ComponentChildren } from 'preact';
import type { DiagnoseResponse } from '../generated/api.ts';
import { Icon } from '../shell/icon.tsx';
import { headline, toneOf, verdictDetails } from './diagnosis.ts';

function toneOfDiagnosis({ causes, changed, status, silent_since }: DiagnoseResponse) {
  if (silent_since) return 'bad';
  if (causes.some(cause => !cause.ended))
    return causes.some(cause => toneOf(cause) === 'bad') ? 'bad' : 'warn';
  // Finding no cause is not a clean bill of health, so it is never green.
  return status || changed.requests === 0 ? 'neutral' : 'info';
}

export function Verdict({
  diagnosis,
  showsEvidence = false,
  children,
}: {
  diagnosis: DiagnoseResponse;
  /** Whether the page has the evidence for the causes, which the long verdict would only repeat. */
  showsEvidence?: boolean;
  children?: ComponentChildren;
}) {
  const details = showsEvidence && diagnosis.causes.length > 0 ? '' : verdictDetails(diagnosis);
  return (
    <div class={`verdict tone-${toneOfDiagnosis(diagnosis)}`}>
      <span class="verdict-icon">
        <Icon name={diagnosis.causes.length > 0 || diagnosis.silent_since ? 'alert' : 'search'} />
      </span>
      <div>
        <h2 aria-live="polite">{headline(diagnosis)}</h2>
        {details && <p>{details}</p>}
        {children && <p class="faint">{children}</p>}
      </div>
    </div>
  );
}
