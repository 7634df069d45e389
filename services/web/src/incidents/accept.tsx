// Accepts the change of an open incident as the new normal, after a confirmation.
import { useSignal } from '@preact/signals';
import { request } from '../api.ts';
import type { IncidentReport } from '../generated/api.ts';
import { refreshed } from '../route.ts';
import { Popover } from '../shell/popover.tsx';

export function AcceptButton({ incident: { id, tenant } }: { incident: IncidentReport }) {
  const refusal = useSignal('');
  const accept = (event: Event) => {
    event.preventDefault();
    refusal.value = '';
    request(`api/incidents/${id}/accept`, {}, { method: 'POST', ...(tenant && { tenant }) }).then(
      () => refreshed.value++,
      (error: Error) => {
        refusal.value = error.message;
      },
    );
  };
  return (
    <Popover label="Accept as normal" title="Accept this change as the new normal">
      {() => (
        <form onSubmit={accept}>
          <p>This ends the incident, and cannot be undone. If things get worse than now, a new one opens.</p>
          {refusal.value && (
            <p class="bad" role="alert">
              {refusal.value}
            </p>
          )}
          <button type="submit" class="primary">
            Accept and end the incident
          </button>
        </form>
      )}
    </Popover>
  );
}
