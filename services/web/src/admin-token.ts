// The token that a server without access control wants for changes from other machines. It lasts as long as the tab.
import { signal } from '@preact/signals';
import { kept } from './settings.ts';

export const adminToken = kept<string>('admin-token', '', undefined, () => sessionStorage);

export interface TokenPrompt {
  /** Why the server refused the request. */
  message: string;
  /** Whether the request had a token that the viewer had just entered. */
  wasWrong: boolean;
  /** Ends the prompt; without a token, the request stays refused. */
  answer: (token: string) => void;
}

/** What the viewer is being asked. */
export const tokenPrompt = signal<TokenPrompt | undefined>(undefined);

let answered: Promise<string> | undefined;

/** The token that the viewer enters, or nothing. Requests that are refused meanwhile share the prompt. */
export function askForToken(message: string, wasWrong: boolean): Promise<string> {
  answered ??= new Promise(resolve => {
    const answer = (token: string) => {
      answered = undefined;
      tokenPrompt.value = undefined;
      adminToken.value = token;
      resolve(token);
    };
    tokenPrompt.value = { message, wasWrong, answer };
  });
  return answered;
}

/** With access control, the challenge also offers `Basic`, or names an identity provider. */
export const wantsAdminToken = (response: Response) =>
  response.status === 401 && /^Bearer( realm="Clew")?$/.test(response.headers.get('www-authenticate') ?? '');
