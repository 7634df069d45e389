// Asks for the admin token when the server has refused a request without it.
import { useLayoutEffect, useRef } from 'preact/hooks';
import { type TokenPrompt, tokenPrompt } from '../admin-token.ts';
import { Button } from './components.tsx';
import { Advice, Alert } from './notices.tsx';

export function TokenDialog() {
  return tokenPrompt.value ? <OpenDialog {...tokenPrompt.value} /> : null;
}

function OpenDialog({ message, wasWrong, answer }: TokenPrompt) {
  const dialog = useRef<HTMLDialogElement>(null);
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} class="token-dialog" aria-labelledby="token-title" onClose={() => answer('')}>
      <form
        onSubmit={event => {
          event.preventDefault();
          answer(field.current?.value.trim() ?? '');
        }}
      >
        <h2 id="token-title">This needs the admin token</h2>
        <p>
          <Advice text={message} />
        </p>
        <label>
          Admin token
          {/* `fetch` takes no other characters in a header. */}
          <input ref={field} type="password" required pattern="\s*[!-~]+\s*" autocomplete="off" />
        </label>
        {wasWrong && <Alert class="notice bad" text="Clew did not accept that token." />}
        <dl>
          <dt>With Docker Compose</dt>
          <dd>
            <code>docker compose exec clew clew token admin --data-dir /var/lib/clew</code>
          </dd>
          <dt>With the Helm chart, it is in a secret. This shows how to read it:</dt>
          <dd>
            <code>helm get notes clew --namespace clew</code>
          </dd>
        </dl>
        <footer>
          <span class="faint">This tab keeps it until you close it.</span>
          <Button onClick={() => answer('')}>Cancel</Button>
          <button type="submit" class="primary">
            Continue
          </button>
        </footer>
      </form>
    </dialog>
  );
}
