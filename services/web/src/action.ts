// What a button sends to the server: one request at a time, and one for a double click.
import { useSignal } from '@preact/signals';

/** The second click of a double click may land on another button, once the first has changed the page. */
export const once = (handle: () => unknown) => (event: MouseEvent) => {
  if (event.detail <= 1) handle();
};

export function useAction() {
  const [isBusy, problem] = [useSignal(false), useSignal('')];
  /** Does nothing while an earlier action runs. If this one fails, `problem` says why. */
  const run = async (action: () => Promise<unknown>) => {
    if (isBusy.peek()) return;
    [isBusy.value, problem.value] = [true, ''];
    try {
      await action();
    } catch (error) {
      problem.value = (error as Error).message;
    }
    isBusy.value = false;
  };
  return { run, isBusy: isBusy.value, problem: problem.value };
}
