// What the server says about the viewer and about its own settings: `GET /api/session`.
import { computed, signal } from '@preact/signals';
import { json } from './api.ts';
import { logsPattern } from './settings.ts';

export interface Session {
  /** Null if access control is off. */
  user: string | null;
  multitenancy_enabled: boolean;
  /** The tenant that a proxy assigns. */
  tenant: string | null;
  /** The tenants that the viewer may read; null for all. */
  tenants: string[] | null;
  /** The template of the link from a span to its logs; empty if none is set. */
  logs_url: string;
}

/** Undefined until it is loaded, and if the server is of an older release. Pages work without it. */
export const session = signal<Session | undefined>(undefined);

export async function loadSession(): Promise<void> {
  session.value = await json<Session>('api/session', {}, { tenant: '' }).catch(() => undefined);
}

/** The template of the link to logs: one that this browser has saved, or else the server's. */
export const logsTemplate = computed(() => logsPattern.value || session.value?.logs_url || '');
