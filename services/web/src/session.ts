// What the server says about the viewer and about its own settings: `GET /api/session`.
import { computed, signal } from '@preact/signals';
import { json } from './api.ts';
import type { SessionResponse } from './generated/api.ts';
import { logsPattern } from './settings.ts';
import { returnFromSignIn } from './sign-in.ts';

/** Undefined until it is loaded, and if that has failed. Pages work without it. */
export const session = signal<SessionResponse | undefined>(undefined);

export async function loadSession(): Promise<void> {
  returnFromSignIn();
  session.value = await json<SessionResponse>('api/session', {}, { tenant: '' }).catch(() => undefined);
}

/** The template of the link to logs: one that this browser has saved, or else the server's. */
export const logsTemplate = computed(() => logsPattern.value || session.value?.logs_url || '');

export const linkPatterns = computed(() => session.value?.link_patterns ?? []);
