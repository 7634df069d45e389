// Who owns a service, and the rules that mute it.
import { analysis } from '../api.ts';
import type { ServiceHealthResponse } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { MuteNotice } from '../mutes/button.tsx';
import { hasBegun, loadMutes } from '../mutes/mutes.ts';
import { href, NONE } from '../route.ts';
import { exactScope, nameParameter, type Subject } from './subject.ts';

/** Undefined while it loads, and if there is none. */
export function useOwner(subject: Subject | undefined): string | undefined {
  const service = subject?.kind === 'service' ? subject : undefined;
  const { value } = useLoad(service, async signal => {
    if (!service) return undefined;
    const query = { service: nameParameter(service), ...exactScope(service) };
    const found = await analysis<ServiceHealthResponse>('api/service-health', query, service.range, signal);
    return found.services[0]?.owner;
  });
  return service && value;
}

export function OwnerLink({ owner }: { owner: string }) {
  return (
    <a href={href('incidents', { owner })} title="The incidents of this owner">
      {owner}
    </a>
  );
}

export function ServiceMutes({ subject, owner }: { subject: Subject; owner: string | undefined }) {
  const { value: rules = [] } = useLoad(subject.id, loadMutes);
  const { name: service, namespace, environment } = subject;
  const own: Record<string, string | undefined> = { service, namespace, environment, owner };
  const matching = rules.filter(({ filter }) =>
    Object.entries(filter).every(([name, value]) => name in own && value === (own[name] || NONE)),
  );
  return (
    <>
      {matching.filter(hasBegun).map(rule => (
        <MuteNotice key={rule.id} rule={rule} />
      ))}
    </>
  );
}
