// The first page: what is wrong now, then all services.

import { json } from '../api.ts';
import { diagnose } from '../diagnose/diagnosis.ts';
import { maxAge, refreshInBackground } from '../freshness.ts';
import type { SlosResponse } from '../generated/api.ts';
import { useLoad, useRange, useRefresh } from '../load.ts';
import { serviceIdOf } from '../map/graph.ts';
import { environment, namespace, written } from '../route.ts';
import { scopeQuery } from '../scope.ts';
import { Welcome } from '../search/welcome.tsx';
import { Failure, isAccessProblem } from '../shell/notices.tsx';
import { Editor } from '../traceql/editor.tsx';
import { BurningSlos, DiagnosisCard, NewErrors, RecentReleases } from './attention.tsx';
import { ServiceList } from './service-list.tsx';
import { loadServices } from './services.ts';
import { SloTable } from './slos.tsx';

const REFRESH_EVERY = 60_000;

async function search(text: string): Promise<void> {
  (await import('../search/open.ts')).open(text);
}

export function HomePage() {
  const range = useRange();
  const health = useLoad(range, signal => loadServices(range, signal));
  const isEmpty =
    health.value?.services.length === 0 && !health.value.status && !environment.value && !namespace.value;
  const diagnosis = useLoad(isEmpty ? undefined : range, signal => diagnose({}, range, signal));
  const slos = useLoad('slos', signal =>
    json<SlosResponse>('api/slos', { ...scopeQuery(), max_age: maxAge() }, { signal }),
  );
  useRefresh(written.value.to === 'now' ? REFRESH_EVERY : undefined, refreshInBackground);
  if (health.error && isAccessProblem(health.error)) return <Failure error={health.error} />;
  if (isEmpty) return <Welcome />;
  return (
    <div class="page">
      <h1 class="unseen">Home</h1>
      <Editor value="" onSubmit={search} />
      <DiagnosisCard load={diagnosis} />
      <div class="card-grid">
        <BurningSlos load={slos} />
        <NewErrors range={range} />
        <RecentReleases range={range} />
      </div>
      <ServiceList
        range={range}
        load={health}
        causes={diagnosis.value?.causes.map(cause => serviceIdOf(cause.service, cause)) ?? []}
      />
      {slos.value && <SloTable found={slos.value} />}
    </div>
  );
}
