// Signs in at the identity provider when the server asks for it. The tokens are in cookies that no script can read.
import { signal } from '@preact/signals';
import { kept } from './settings.ts';

/** The page to return to while the viewer is at the provider. */
const interruptedPage = kept<string>('sign-in', '', undefined, () => sessionStorage);
const hasSignedOut = kept<string>('signed-out', '');

/** Whether the viewer has to press a button to sign in. */
export const needsSignIn = signal(false);

/** After one visit to the provider, a second one that nobody asked for could begin an endless loop. */
let hasReturned = false;

export function returnFromSignIn(): void {
  hasReturned = interruptedPage.value !== '';
  if (hasReturned && !location.hash) location.replace(interruptedPage.value);
  interruptedPage.value = '';
}

export const wantsSignIn = (response: Response) =>
  response.status === 401 && /\bsign_in=/.test(response.headers.get('www-authenticate') ?? '');

export function signIn(): void {
  [interruptedPage.value, hasSignedOut.value] = [location.hash || '#/', ''];
  location.assign('api/login');
}

export async function signOut(): Promise<void> {
  const response = await fetch('api/login', { method: 'DELETE' });
  if (!response.ok) throw new Error(`You are still signed in: ${await response.text()}`);
  hasSignedOut.value = 'yes';
  location.reload();
}

export function requireSignIn(): void {
  if (hasReturned || hasSignedOut.value) needsSignIn.value = true;
  else if (!interruptedPage.value) signIn();
}

let renewal: Promise<Response> | undefined;

/** Requests and tabs take turns, because a provider may end a session whose refresh token is used twice. */
export async function renewSignIn(): Promise<Response> {
  const post = () => fetch('api/login', { method: 'POST' });
  // Pages without HTTPS have no locks.
  renewal ??= Promise.resolve(navigator.locks?.request('clew.sign-in', post) ?? post()).finally(() => {
    renewal = undefined;
  });
  return (await renewal).clone();
}
