// Which tenants the viewer can choose, and which one a mistyped name may mean.
import { computed } from '@preact/signals';
import { json } from '../api.ts';
import type { TenantStatus } from '../generated/api.ts';
import { change, tenant } from '../route.ts';
import { session } from '../session.ts';
import { ownTenant, recentTenants } from '../settings.ts';

const RECENT_MAX = 10;
const STORED_AGE_MAX = 300_000;

/** The tenant whose data is shown, also if a proxy or the credentials choose it. */
export const effectiveTenant = computed(() => {
  const { tenant: assigned, tenants } = session.value ?? {};
  return assigned || tenant.value || (tenants?.length === 1 && tenants[0]) || '';
});

export function chooseTenant(name: string): void {
  const isSwitch = tenant.value !== '';
  ownTenant.value = name;
  change({ tenant: name, ...(isSwitch && { environment: '', namespace: '' }) });
}

const recent = () => recentTenants.peek().split('|').filter(Boolean);

export function rememberTenant(name: string): void {
  recentTenants.value = [...new Set([name, ...recent()])].slice(0, RECENT_MAX).join('|');
}

let stored: { names: Promise<string[]>; loadedAt: number } | undefined;

/** Tenants with blocks. The list is kept for a while, because the server reads the whole catalog for it. */
function storedTenants(): Promise<string[]> {
  if (!stored || Date.now() - stored.loadedAt > STORED_AGE_MAX) {
    const names = json<TenantStatus[]>('status/tenants', {}, { tenant: '' }).then(
      all => all.map(({ tenant }) => tenant),
      () => [],
    );
    stored = { names, loadedAt: Date.now() };
  }
  return stored.names;
}

/** Those that the credentials name; otherwise recent ones, and all if the viewer may see the cluster's status. */
export async function listTenants(): Promise<string[]> {
  const { tenant: assigned, tenants } = session.value ?? {};
  if (assigned) return [assigned];
  if (tenants) return tenants;
  return [...new Set([...recent(), ...(await storedTenants())])].sort();
}

/** The Levenshtein distance. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, at) => at);
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) {
      next.push(Math.min((next[j] ?? 0) + 1, (row[j + 1] ?? 0) + 1, (row[j] ?? 0) + Number(a[i] !== b[j])));
    }
    row = next;
  }
  return row[b.length] ?? 0;
}

/** The most similar other name, if it is a typo away. */
export function closestName(typed: string, names: string[]): string | undefined {
  const [closest] = names
    .filter(name => name !== typed)
    .map(name => ({ name, distance: editDistance(typed.toLowerCase(), name.toLowerCase()) }))
    .sort((a, b) => a.distance - b.distance);
  return closest && closest.distance <= Math.min(2, typed.length / 2) ? closest.name : undefined;
}
