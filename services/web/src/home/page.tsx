// The first page: what is wrong now, then all services.

import { BoardList } from '../boards/list.tsx';
import { diagnoseQuickly } from '../diagnose/diagnosis.ts';
import { refreshInBackground } from '../freshness.ts';
import { loadRecentIncidents, RecentIncidents } from '../incidents/recent.tsx';
import { useLoad, useRange, useRefresh } from '../load.ts';
import { environment, href, liveRange, namespace, setRange, written } from '../route.ts';
import { Welcome } from '../search/welcome.tsx';
import { Button } from '../shell/components.tsx';
import { Failure, isAccessProblem } from '../shell/notices.tsx';
import { loadSlos } from '../slos/slo.ts';
import { SloTable } from '../slos/table.tsx';
import { Editor } from '../traceql/editor.tsx';
import { Since } from '../when.tsx';
import { BurningSlos, DiagnosisCard, DiagnosisOffer, NewErrors, RecentReleases } from './attention.tsx';
import { causeSource } from './causes.ts';
import { ClusterNotice, loadVerdict } from './cluster-notice.tsx';
import { ServiceList } from './service-list.tsx';
import { loadServices } from './services.ts';

const REFRESH_EVERY = 60_000;

async function search(text: string): Promise<void> {
  (await import('../search/open.ts')).open(text);
}

export function HomePage() {
  const range = useRange();
  const health = useLoad(range, signal => loadServices(range, signal));
  const isEmpty =
    health.value?.services.length === 0 && !health.value.status && !environment.value && !namespace.value;
  const incidents = useLoad(range, signal => loadRecentIncidents(range, signal));
  const source = causeSource(range, incidents, health.error ? 0 : health.value?.services.length);
  const needsDiagnosis = source === 'diagnosis' && !isEmpty;
  const diagnosis = useLoad(needsDiagnosis ? range : undefined, signal => diagnoseQuickly(range, signal));
  const incidentCauses = Array.isArray(source) ? source : undefined;
  const slos = useLoad('slos', loadSlos);
  const verdict = useLoad('verdict', loadVerdict).value;
  useRefresh(written.value.to === 'now' ? REFRESH_EVERY : undefined, refreshInBackground);
  if (health.error && isAccessProblem(health.error)) return <Failure error={health.error} />;
  if (isEmpty) {
    return (
      <div class="page">
        <ClusterNotice verdict={verdict} />
        <RecentIncidents load={incidents} />
        <Welcome />
      </div>
    );
  }
  const hasSilence = incidents.value?.incidents.some(each => each.silent_environments && !each.end);
  return (
    <div class="page">
      <h1 class="unseen">Home</h1>
      <ClusterNotice verdict={verdict} />
      {written.value.to !== 'now' && (
        <div class="notice">
          This is a time range in the past.
          <Button onClick={() => setRange(liveRange.value)}>Back to now</Button>
        </div>
      )}
      {/* Without a cause, the verdict says this. */}
      {diagnosis.value?.silent_since && diagnosis.value.causes.length > 0 && !hasSilence && (
        <output class="notice bad">
          <span>
            <b>All traffic stopped</b> at <Since time={diagnosis.value.silent_since} />. Either the services
            are down, or their spans do not reach Clew.
          </span>
        </output>
      )}
      <Editor value="" onSubmit={search} />
      <RecentIncidents load={incidents} />
      {incidentCauses ? (
        <DiagnosisOffer hasIncidents={incidentCauses.length > 0} />
      ) : (
        <DiagnosisCard load={diagnosis} incidents={incidents.value?.incidents ?? []} />
      )}
      <div class="card-grid">
        <BurningSlos load={slos} />
        <NewErrors range={range} />
        <RecentReleases range={range} />
      </div>
      <ServiceList range={range} load={health} causes={incidentCauses ?? diagnosis.value?.causes ?? []} />
      <BoardList
        actions={
          <>
            <a href={href('alerts')}>Alert rules</a>
            <a href={href('boards')}>Markers</a>
          </>
        }
      />
      {slos.value && <SloTable found={slos.value} />}
      {verdict?.health === 'healthy' && (
        <p class="faint">
          {verdict.headline} <a href={href('cluster')}>Nodes and shards</a>
        </p>
      )}
    </div>
  );
}
