// Accepts the change of an open incident as the new normal, after a confirmation. Each owner accepts their own.
import { useAction } from '../action.ts';
import { request } from '../api.ts';
import type { IncidentReport } from '../generated/api.ts';
import { NONE, refreshed } from '../route.ts';
import { Alert } from '../shell/notices.tsx';
import { Popover } from '../shell/popover.tsx';

export function AcceptButton({ incident: { id, tenant, faults } }: { incident: IncidentReport }) {
  const { run, isBusy, problem } = useAction();
  const open = faults.filter(({ state }) => state === 'open');
  const owners = [...new Set(open.map(({ owner }) => owner ?? NONE))];
  const isShared = owners.length > 1;
  const accept = (event: SubmitEvent) => {
    event.preventDefault();
    const owner = new FormData(event.currentTarget as HTMLFormElement).get('owner')?.toString();
    run(async () => {
      await request(`api/incidents/${id}/accept`, { owner }, { method: 'POST', ...(tenant && { tenant }) });
      refreshed.value++;
    });
  };
  return (
    <Popover label="Accept as normal" title="Accept this change as the new normal">
      {() => (
        <form onSubmit={accept}>
          <p>
            This ends {isShared ? 'the faults of one owner' : 'the incident'}, and cannot be undone. If things
            get worse than now, Clew reports that again.
          </p>
          {isShared && (
            <select name="owner" aria-label="Owner" required>
              <option value="">Whose faults?</option>
              {owners.map(owner => (
                <option key={owner} value={owner}>
                  {owner === NONE ? 'Those without an owner' : owner}
                </option>
              ))}
            </select>
          )}
          <Alert class="bad" text={problem} />
          <button type="submit" class="primary" disabled={isBusy}>
            {isShared ? 'Accept these faults' : 'Accept and end the incident'}
          </button>
        </form>
      )}
    </Popover>
  );
}
