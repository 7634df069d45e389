// One SLO: its budget and burn rate over time, and the incidents that spent the budget.
import { useMemo } from 'preact/hooks';
import { Chart } from '../chart/chart.tsx';
import { sloQueries } from '../documents/queries.ts';
import { Versions } from '../documents/versions.tsx';
import type { SloReport } from '../generated/api.ts';
import { loadIncidents } from '../incidents/incident.ts';
import { IncidentList } from '../incidents/list.tsx';
import { useLoad, useRange } from '../load.ts';
import { figureHref } from '../route.ts';
import { serviceLabel } from '../scope.ts';
import { Button, Card, Fact, PageHeader, Skeleton, Stat } from '../shell/components.tsx';
import { Failure } from '../shell/notices.tsx';
import { percent, short } from '../time.ts';
import { useToggle } from '../toggle.ts';
import { SloEditor } from './form.tsx';
import { loadHistory, type SloHistory } from './history.ts';
import {
  badRequests,
  budgetText,
  diagnosisHref,
  exactPercent,
  objectiveText,
  sloHref,
  stateOf,
  wholeWindow,
  windowText,
} from './slo.ts';

const formatBurnRate = (rate: number) => `${short(rate)}×`;

export function SloDetails({ slo }: { slo: SloReport }) {
  const [isEditing, toggle] = useToggle();
  const range = useRange();
  const history = useLoad(JSON.stringify([slo.target, range]), signal => loadHistory(slo, range, signal));
  const hour = slo.windows.find(({ window, total }) => window === '1h' && total > 0);
  const [{ text, tone }, period] = [stateOf(slo), windowText(slo)];
  return (
    <>
      <PageHeader
        title={slo.name}
        subtitle={[serviceLabel(slo.service, slo), slo.description].filter(Boolean).join(' · ')}
      >
        <a class="button" href={diagnosisHref(slo)}>
          Why?
        </a>
        <a class="button" href={figureHref(badRequests(slo))}>
          Bad requests
        </a>
        <Button disabled={isEditing} onClick={toggle}>
          Edit
        </Button>
      </PageHeader>
      {isEditing && <SloEditor slo={slo} onClose={toggle} />}
      {isEditing && <Versions kind="slo" name={slo.name} />}
      {slo.note && <p class="notice">{slo.note}</p>}
      <Card>
        <div class="stats">
          <Stat label="State" value={text} tone={tone} />
          <Stat
            label="Error budget left"
            value={budgetText(slo)}
            hint={`${short(slo.total - slo.good)} of ${short(slo.total)} requests were bad`}
          />
          <Stat
            label="Good requests"
            value={exactPercent(slo.sli)}
            hint={`target: ${exactPercent(slo.target)} in ${period}`}
          />
          <Stat
            label="Burn rate"
            value={hour ? formatBurnRate(hour.burnRate) : '–'}
            hint="in the last hour"
          />
        </div>
      </Card>
      <Card title="What it measures" class="slo-objective">
        <p>{objectiveText(slo)}</p>
        <dl class="fact-list">
          <Fact label="Requests">
            <code>{slo.query.total}</code>
          </Fact>
          <Fact label="Good ones">
            <code>{slo.query.good}</code>
          </Fact>
        </dl>
      </Card>
      <Card title="Over time" actions={<a href={sloHref(slo, wholeWindow(slo))}>Show all {period}</a>}>
        {history.error && <Failure error={history.error} />}
        {history.value ? (
          <HistoryCharts history={history.value} slo={isEditing ? undefined : slo} />
        ) : (
          history.loading && <Skeleton height={340} />
        )}
      </Card>
      <SloIncidents slo={slo} />
    </>
  );
}

/** Without `slo`, the charts have no *Save*, which would be taken for that of the editor. */
function HistoryCharts({ history, slo }: { history: SloHistory; slo: SloReport | undefined }) {
  const kept = slo && sloQueries(slo);
  const { times, budgetLeft, burnRates, burnWindow, warnings } = history;
  const { budget, burn } = useMemo(() => {
    const left = budgetLeft.map(share => Math.max(0, share));
    return {
      budget: [{ name: 'Budget left', colour: 'var(--accent)', values: left, filled: true }],
      burn: [{ name: 'Burn rate', colour: 'var(--bad)', values: burnRates }],
    };
  }, [history]);
  return (
    <>
      {warnings.length > 0 && <p class="notice">{warnings.join('; ')}</p>}
      <Chart
        title="Error budget left"
        times={times}
        lines={budget}
        show={percent}
        least={1}
        kept={kept?.budget}
      />
      <Chart
        title={`Burn rate over ${burnWindow}`}
        times={times}
        lines={burn}
        show={formatBurnRate}
        least={2}
        kept={kept?.burn}
        baseline={{ value: 1, label: 'sustainable' }}
      />
    </>
  );
}

/** Those of the SLO's whole window, whatever the time range of the charts. */
function SloIncidents({ slo }: { slo: SloReport }) {
  const { value, error } = useLoad(String(slo.windowSeconds), signal => {
    const to = Date.now();
    return loadIncidents(
      { slo: `${slo.service}/${slo.name}` },
      { from: to - slo.windowSeconds * 1e3, to },
      signal,
    );
  });
  const isListed = Boolean(value?.incidents.length);
  return (
    <Card title="Incidents that spent the budget" hint={`in the last ${windowText(slo)}`} flush={isListed}>
      {error && <Failure error={error} />}
      {!value && !error && <Skeleton />}
      {value &&
        (isListed ? (
          <IncidentList incidents={value.incidents} />
        ) : (
          <p class="faint">None so far. Incidents from before the SLO was defined may be missing here.</p>
        ))}
    </Card>
  );
}
