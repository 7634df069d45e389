// The tenant in the header, its picker, and the notice about a tenant without traces.
import { useSignal } from '@preact/signals';
import { json } from '../api.ts';
import type { SearchResponse } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { tenant } from '../route.ts';
import { expiredUntil } from '../scope.ts';
import { session } from '../session.ts';
import { Button, bindText } from './components.tsx';
import { Icon } from './icon.tsx';
import { Popover } from './popover.tsx';
import { chooseTenant, closestName, effectiveTenant, listTenants, rememberTenant } from './tenants.ts';

const LISTED_MAX = 50;
/** What the server accepts, and `|` between several. */
const TENANT_NAME = /^[\w!.*'()|-]*$/;

export function TenantPicker() {
  if (!(session.value?.multitenancy_enabled ?? tenant.value)) return null;
  const label = (
    <>
      <span class="faint wide">Tenant</span>
      <b class="cut">{effectiveTenant.value || 'Choose'}</b>
      <Icon name="down" />
    </>
  );
  return (
    <Popover class="tenant-button" title="Tenant" label={label}>
      {close =>
        session.value?.tenant ? (
          <p>A proxy in front of Clew assigns your tenant.</p>
        ) : (
          <TenantForm onChosen={close} />
        )
      }
    </Popover>
  );
}

export function TenantForm({ onChosen }: { onChosen?: () => void }) {
  const typed = useSignal('');
  const known = useLoad(`tenants|${session.value !== undefined}`, listTenants).value ?? [];
  const name = typed.value.trim();
  const matches = known.filter(each => each.toLowerCase().includes(name.toLowerCase()));
  const isValid = TENANT_NAME.test(name);
  const choose = (chosen: string) => {
    chooseTenant(chosen);
    onChosen?.();
  };
  const submit = (event: Event) => {
    event.preventDefault();
    if (name && isValid) choose(name);
  };
  return (
    <form class="tenant-form" onSubmit={submit}>
      <div class="row">
        <input
          aria-label="Tenant name"
          placeholder="Tenant name, or a|b for both"
          spellcheck={false}
          autocapitalize="off"
          {...bindText(typed)}
        />
        <button type="submit" class="primary">
          Open
        </button>
      </div>
      {!isValid && (
        <p class="wrong" role="alert">
          A tenant's name has only letters, digits and ! - _ . * ' ( )
        </p>
      )}
      {matches.length > 0 && (
        <div class="tenant-list">
          {matches.slice(0, LISTED_MAX).map(each => (
            <Button key={each} aria-pressed={each === effectiveTenant.value} onClick={() => choose(each)}>
              <span class="cut">{each}</span>
            </Button>
          ))}
        </div>
      )}
      {matches.length > LISTED_MAX && <small>Type to find the other {matches.length - LISTED_MAX}.</small>}
    </form>
  );
}

const tenantsWithTraces = new Set<string>();

/** The first of the tenants in `a|b` that has no traces, with the name that may have been meant. */
async function findEmptyTenant(names: string, signal: AbortSignal) {
  for (const name of names.split('|').filter(each => each && !tenantsWithTraces.has(each))) {
    const { traces } = await json<SearchResponse>('api/search', { limit: 1 }, { signal, tenant: name });
    if (traces.length === 0) return { name, closest: closestName(name, await listTenants()) };
    tenantsWithTraces.add(name);
    rememberTenant(name);
  }
  return undefined;
}

/** The server takes any name for a tenant, so a typo would look like a system without traffic. */
export function EmptyTenantNotice() {
  const names = tenant.value;
  const isChosenHere = session.value?.multitenancy_enabled && !session.value.tenant;
  const empty = useLoad(isChosenHere ? names : undefined, signal => findEmptyTenant(names, signal)).value;
  if (!empty || expiredUntil.value) return null;
  const { name, closest } = empty;
  const replace = (meant: string) =>
    chooseTenant(
      names
        .split('|')
        .map(each => (each === name ? meant : each))
        .join('|'),
    );
  return (
    <div class="notice" role="alert">
      <span>
        <b>Clew has no traces of a tenant named “{name}”.</b> Check the spelling; case matters.
      </span>
      {closest && <Button onClick={() => replace(closest)}>Did you mean {closest}?</Button>}
    </div>
  );
}
