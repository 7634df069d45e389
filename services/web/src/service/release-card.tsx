// A release beside its predecessor, per operation.
import { isFailing, isSlowdown } from '../home/ranking.ts';
import { formatLatency } from '../map/format.ts';
import { errorRateOf } from '../map/graph.ts';
import { change, href, place } from '../route.ts';
import { Badge, Card } from '../shell/components.tsx';
import { percent, short } from '../time.ts';
import { Since } from '../when.tsx';
import { allOf, equals, SERVICE_FIELD } from './filters.ts';
import { badgeOf, type Release, type VersionFigures } from './releases.ts';
import { useRowLimit } from './table.tsx';

const labelOf = ({ version, environment }: Release) =>
  environment ? `${version} in ${environment}` : version;
const countsOf = ({ requests, errors }: VersionFigures) => ({ requests, failures: errors });

function Change({ from, to, tone = '' }: { from: string; to: string; tone?: string }) {
  return (
    <>
      <span class="faint nowrap">{from} →</span> <span class={`nowrap ${tone}`}>{to}</span>
    </>
  );
}

function LatencyChange({ from, to }: { from: number | null; to: number | null }) {
  const [before, after] = [(from ?? NaN) / 1e3, (to ?? NaN) / 1e3];
  return (
    <Change
      from={formatLatency(before)}
      to={formatLatency(after)}
      tone={isSlowdown(before, after) ? 'warn' : ''}
    />
  );
}

function ErrorChange({ from, to }: { from: VersionFigures; to: VersionFigures }) {
  const [before, after] = [errorRateOf(countsOf(from)), errorRateOf(countsOf(to))];
  const isWorse = isFailing(countsOf(to)) && after > 2 * before;
  return (
    <Change
      from={from.requests > 0 ? percent(before) : '–'}
      to={to.requests > 0 ? percent(after) : '–'}
      tone={isWorse ? 'bad' : ''}
    />
  );
}

/** `releases` come newest first. */
export function ReleaseCard({ releases }: { releases: Release[] }) {
  const release = releases.find(each => labelOf(each) === place.value.query.get('release')) ?? releases[0];
  const [operations, more] = useRowLimit(release?.operations ?? []);
  if (!release) return null;
  const { service, version, previous_version: previous, attribute, since, share } = release;
  const [tone, verdict] = badgeOf(release.verdict);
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
  const hint = (
    <>
      <Badge tone={tone}>{verdict}</Badge> since <Since time={since} />, now {percent(share)} of the traffic
      {previous && `, compared with ${previous}`}
    </>
  );
  const search = (operation: string) =>
    href('search', {
      q: `{ ${allOf(equals(SERVICE_FIELD, service), equals(attribute, version), equals('name', operation))} }`,
    });
  return (
    <Card title={`Release ${labelOf(release)}`} hint={hint} actions={picker} flush>
      {operations.length > 0 && (
        <table class="service-table service-release">
          <thead>
            <tr>
              <th>Operation</th>
              <th class="number wide">Requests</th>
              <th class="number">Errors</th>
              <th class="number">p50</th>
              <th class="number">p99</th>
            </tr>
          </thead>
          <tbody>
            {operations.map(({ operation, old, new: current }) => (
              <tr key={operation}>
                <td>
                  <a class="service-label" href={search(operation)} title={operation}>
                    {operation}
                  </a>
                </td>
                <td class="number wide">
                  <Change from={short(old.requests)} to={short(current.requests)} />
                </td>
                <td class="number">
                  <ErrorChange from={old} to={current} />
                </td>
                <td class="number">
                  <LatencyChange from={old.p50_ms} to={current.p50_ms} />
                </td>
                <td class="number">
                  <LatencyChange from={old.p99_ms} to={current.p99_ms} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {more}
    </Card>
  );
}
