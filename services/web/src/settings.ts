// What the viewer chose, kept in this browser.
import { effect, signal } from '@preact/signals';

export type Theme = 'auto' | 'light' | 'dark';
export type Zone = 'local' | 'utc';

/** A signal that survives a reload. Storage may be forbidden or full: then it lasts as long as the page. */
export function kept<T extends string>(
  key: string,
  standard: T,
  allowed?: readonly T[],
  storage = () => localStorage,
) {
  let first = standard;
  try {
    const found = storage().getItem(`clew.${key}`) as T | null;
    if (found !== null && (!allowed || allowed.includes(found))) first = found;
  } catch {}
  const value = signal<T>(first);
  effect(() => {
    try {
      if (value.value === standard) storage().removeItem(`clew.${key}`);
      else storage().setItem(`clew.${key}`, value.value);
    } catch {}
  });
  return value;
}

export const theme = kept<Theme>('theme', 'auto', ['auto', 'light', 'dark']);
export const zone = kept<Zone>('zone', 'local', ['local', 'utc']);
/** Sent as X-Scope-OrgID; a link may name another. */
export const ownTenant = kept<string>('tenant', '');
/** The tenants that were looked at last, as `a|b`. */
export const recentTenants = kept<string>('tenants', '');
/** Overrides the server's link to the logs of a span, with {traceId} and other names in it. */
export const logsPattern = kept<string>('logs', '');
/** The width of the span panel, in percent of the page. */
export const spanPanelShare = kept<string>('panel', '');
/** The last time range that ended now, as `from|to`. */
export const lastRange = kept<string>('range', 'now-1h|now');

const darkSystem = matchMedia('(prefers-color-scheme: dark)');
const systemIsDark = signal(darkSystem.matches);
darkSystem.addEventListener('change', event => {
  systemIsDark.value = event.matches;
});

/** Whether the page is dark now; what draws on a canvas reads it to draw again. */
export const dark = signal(false);
effect(() => {
  dark.value = theme.value === 'auto' ? systemIsDark.value : theme.value === 'dark';
  document.documentElement.dataset.theme = dark.value ? 'dark' : 'light';
});
