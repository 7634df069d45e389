// The environment and the namespace in the header. Each is shown only if there is a choice.
import { useEffect, useMemo } from 'preact/hooks';
import { analysis } from '../api.ts';
import type { ScopesResponse } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { change, environment, namespace, tenant } from '../route.ts';
import { environments, expiredUntil, knownScopes, namespaces } from '../scope.ts';
import { optionsOf } from './components.tsx';

export function ScopePicker() {
  const range = useRange();
  const key = useMemo(() => ({}), [range, tenant.value]);
  useLoad(key, async signal => {
    const all = { environment: undefined, namespace: undefined };
    const found = await analysis<ScopesResponse>('api/scopes', all, range, signal);
    knownScopes.value = found.scopes;
    expiredUntil.value = found.expired_until;
  });
  useEffect(
    () => () => {
      expiredUntil.value = undefined;
    },
    [],
  );
  return (
    <>
      <ScopeSelect title="Environment" chosen={environment.value} known={environments.value} />
      <ScopeSelect title="Namespace" chosen={namespace.value} known={namespaces.value} />
    </>
  );
}

function ScopeSelect({ title, chosen, known }: { title: string; chosen: string; known: string[] }) {
  if (!chosen && known.length < 2) return null;
  const parameter = title.toLowerCase();
  return (
    <select
      class="scope-select"
      aria-label={title}
      title={title}
      value={chosen}
      onChange={event => change({ [parameter]: event.currentTarget.value, env: undefined, page: undefined })}
    >
      <option value="">All {parameter}s</option>
      {optionsOf([...new Set([...known, chosen])].filter(Boolean))}
    </select>
  );
}
