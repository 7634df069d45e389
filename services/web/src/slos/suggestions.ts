// The names that the form of an SLO suggests, from the spans of the last day.
import { json, seconds } from '../api.ts';
import type { TagValuesV2 } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { scopeQuery } from '../scope.ts';

const DAY_MS = 86_400_000;
const TYPING_PAUSE_MS = 300;
const ENTRY_SPANS = '(kind = server || kind = consumer)';

/** Fails if the load is replaced meanwhile, so that not every key makes a request. */
export async function afterTyping(signal: AbortSignal): Promise<void> {
  await new Promise(resolve => setTimeout(resolve, TYPING_PAUSE_MS));
  signal.throwIfAborted();
}

/** Without a condition, there are none. The form also works if they cannot be loaded. */
function useValues(field: string, condition: string | undefined): string[] {
  const { value } = useLoad(condition, async signal => {
    const range = seconds({ from: Date.now() - DAY_MS, to: Date.now() });
    const parameters = { q: `{ ${condition} }`, ...scopeQuery(), ...range, limit: 500 };
    const found = await json<TagValuesV2>(`api/v2/search/tag/${field}/values`, parameters, { signal });
    return (found.tagValues ?? []).map(tag => tag.value).sort();
  });
  return value ?? [];
}

/** The services that handle requests, and the endpoints of the chosen one. */
export function useSuggestions(service: string): { service: string[]; operation: string[] } {
  const services = useValues('resource.service.name', ENTRY_SPANS);
  const own = `resource.service.name = ${JSON.stringify(service)} && ${ENTRY_SPANS}`;
  return { service: services, operation: useValues('name', services.includes(service) ? own : undefined) };
}
