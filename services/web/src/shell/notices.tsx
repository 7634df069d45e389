// What stands where data would: an error, nothing found, or only a part.
import type { ComponentChildren } from 'preact';
import { type Incomplete, Refusal } from '../api.ts';
import { refreshed, tenant } from '../route.ts';
import { expiredUntil } from '../scope.ts';
import { session } from '../session.ts';
import { Since } from '../when.tsx';
import { TenantForm } from './tenant.tsx';

const lacksTenant = (error: Error) =>
  error instanceof Refusal && error.status === 401 && error.message === 'no org id';

/** Whether every other request of the page is refused for the same reason. */
export function isAccessProblem(error: Error): boolean {
  return error instanceof Refusal && (error.status === 401 || error.status === 403);
}

/** An error of the API, with the way out of it. */
export function Failure({ error }: { error: Error }) {
  const readable = session.value?.tenants ?? [];
  const isUnreadable = (name: string) => name !== '' && readable.length > 0 && !readable.includes(name);
  const isForeign = isAccessProblem(error) && tenant.value.split('|').some(isUnreadable);
  if (lacksTenant(error) || isForeign) {
    return (
      <div class="empty" role="alert">
        <h2>
          {isForeign ? `You may not read the tenant “${tenant.value}”` : 'Whose traces do you want to see?'}
        </h2>
        <p>This server keeps the data of several tenants apart.</p>
        <div class="narrow">
          <TenantForm />
        </div>
      </div>
    );
  }
  return (
    <div class="notice bad" role="alert">
      <span>{error.message}</span>
      <button type="button" onClick={() => refreshed.value++}>
        Try again
      </button>
    </div>
  );
}

/** Says that an answer lacks something, in the server's words. */
export function Lacking({ of }: { of: Incomplete | undefined }) {
  if (of?.status !== 'PARTIAL') return null;
  // `ExpiryNotice` says this once for the whole page.
  const isSaid = (part: string) => expiredUntil.value && part.includes('expired (retention)');
  const parts = (of.message ?? '').split('; ').filter(part => !isSaid(part));
  if (parts.length === 0) return null;
  return (
    <output class="notice">
      <b>Incomplete</b> <span>{parts.join('; ')}</span>
    </output>
  );
}

export function ExpiryNotice() {
  if (!expiredUntil.value) return null;
  return (
    <output class="notice" aria-label="Expired spans">
      <span>
        <b>
          Spans until <Since time={expiredUntil.value} /> have expired.
        </b>{' '}
        Services, calls and errors are still counted, by whole hours. Traces, attributes and error messages
        are gone.
      </span>
    </output>
  );
}

export function EstimateNotice({ when }: { when: boolean | undefined }) {
  if (!when) return null;
  return (
    <p class="faint estimate-notice">
      These figures are estimates: only a sample of the spans was kept, and each counts with its weight.
    </p>
  );
}

export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <h2>{title}</h2>
      {children}
    </div>
  );
}
