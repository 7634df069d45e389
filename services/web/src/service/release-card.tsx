// A release beside its predecessor, per operation.
import type { ComparedRelease, ComparedUsage, VersionStats, VersionUsage } from '../generated/api.ts';
import { formatMillis } from '../map/format.ts';
import { errorRateOf } from '../map/graph.ts';
import { change, figureHref, href, place } from '../route.ts';
import { scopeOf } from '../scope.ts';
import { Badge, Card } from '../shell/components.tsx';
import { Table } from '../shell/table.tsx';
import { percent, short } from '../time.ts';
import { Since } from '../when.tsx';
import { formatCost } from './llm-usage.tsx';
import { badgeOf } from './releases.ts';
import { useRowLimit } from './table.tsx';

const labelOf = ({ version, environment }: ComparedRelease) =>
  environment ? `${version} in ${environment}` : version;
const countsOf = ({ requests, errors }: VersionStats) => ({ requests, failures: errors });

function Change({ from, to, tone = '' }: { from: string; to: string; tone?: string }) {
  return (
    <>
      <span class="faint nowrap">{from} →</span> <span class={`nowrap ${tone}`}>{to}</span>
    </>
  );
}

function LatencyChange({ from, to, isWorse }: { from: number | null; to: number | null; isWorse: boolean }) {
  const hasRisen = (to ?? NaN) > (from ?? NaN);
  return <Change from={formatMillis(from)} to={formatMillis(to)} tone={isWorse && hasRisen ? 'warn' : ''} />;
}

function ErrorChange({ from, to, isWorse }: { from: VersionStats; to: VersionStats; isWorse: boolean }) {
  const [before, after] = [errorRateOf(countsOf(from)), errorRateOf(countsOf(to))];
  return (
    <Change
      from={from.requests > 0 ? percent(before) : '–'}
      to={to.requests > 0 ? percent(after) : '–'}
      tone={isWorse ? 'bad' : ''}
    />
  );
}

function UsageChange({ usage, isWorse }: { usage: ComparedUsage; isWorse: boolean }) {
  const tokens = ({ tokens, requests }: VersionUsage) => (requests > 0 ? short(tokens / requests) : '–');
  const cost = ({ cost, requests }: VersionUsage) => formatCost(cost && cost / requests);
  const tone = isWorse ? 'warn' : '';
  return (
    <p class="service-none">
      Tokens per request: <Change from={tokens(usage.old)} to={tokens(usage.new)} tone={tone} />. Cost per
      request: <Change from={cost(usage.old)} to={cost(usage.new)} tone={tone} />
    </p>
  );
}

/** `releases` come newest first. */
export function ReleaseCard({
  releases,
  linksToCheck,
}: {
  releases: ComparedRelease[];
  linksToCheck?: boolean;
}) {
  const release = releases.find(each => labelOf(each) === place.value.query.get('release')) ?? releases[0];
  const [operations, more] = useRowLimit(release?.operations ?? []);
  if (!release) return null;
  const { previous_version: previous, since, share } = release;
  const [tone, label] = badgeOf(release);
  const picker = releases.length > 1 && (
    <select
      aria-label="Release"
      value={labelOf(release)}
      onChange={event => change({ release: event.currentTarget.value }, true)}
    >
      {releases.map(each => (
        <option key={labelOf(each)}>{labelOf(each)}</option>
      ))}
    </select>
  );
  const check = href('release-check', {
    service: release.service,
    version: release.version,
    ...scopeOf(release),
  });
  const actions = (
    <>
      {picker}
      {linksToCheck && <a href={check}>Check this release</a>}
    </>
  );
  const hint = (
    <>
      <Badge tone={tone}>{label}</Badge> since <Since time={since} />, now {percent(share)} of the traffic
      {previous && `, compared with ${previous}`}
    </>
  );
  return (
    <Card title={`Release ${labelOf(release)}`} hint={hint} actions={actions} flush>
      {release.llm_usage && (
        <UsageChange usage={release.llm_usage} isWorse={release.verdict === 'more_tokens'} />
      )}
      {operations.length > 0 && (
        <Table
          class="service-table service-release"
          columns={[
            'Operation',
            ['Compared requests', 'number wide'],
            ['Errors', 'number'],
            ['p50', 'number'],
            ['p99', 'number'],
          ]}
        >
          {operations.map(({ operation, verdict, old, new: current, spans }) => (
            <tr key={operation}>
              <td>
                {spans ? (
                  <a class="service-label" href={figureHref(spans)} title={operation}>
                    {operation}
                  </a>
                ) : (
                  <span class="service-label" title={operation}>
                    {operation}
                  </span>
                )}
              </td>
              {/* The periods differ in length, so this is no change of traffic. */}
              <td class="number wide faint">
                {short(old.requests)} and {short(current.requests)}
              </td>
              <td class="number">
                <ErrorChange from={old} to={current} isWorse={verdict === 'more_errors'} />
              </td>
              <td class="number">
                <LatencyChange from={old.p50_ms} to={current.p50_ms} isWorse={verdict === 'slower'} />
              </td>
              <td class="number">
                <LatencyChange from={old.p99_ms} to={current.p99_ms} isWorse={verdict === 'slower'} />
              </td>
            </tr>
          ))}
        </Table>
      )}
      {more}
    </Card>
  );
}
