// The release gate: whether a version is worse than another, as `clew changes check` tells a pipeline.
import { analysis } from '../api.ts';
import { filledFields } from '../documents/documents.ts';
import type { ReleaseCheck, ReleaseCheckResult } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { change, place, scopeKey } from '../route.ts';
import { ReleaseCard } from '../service/release-card.tsx';
import { loadReleases } from '../service/releases.ts';
import { Card, Datalist, PageHeader, SkeletonCard, Stat, type Tone } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';

/** By the names of the parameters, in the address and in the API. */
const FIELDS = {
  service: { label: 'Service', required: true },
  version: { label: 'Version', required: true },
  against: { label: 'Against', placeholder: 'The version before it' },
  requests_min: { label: 'Requests needed to pass', placeholder: '100', pattern: '[0-9]*' },
};

const RESULTS: Record<ReleaseCheckResult, { text: string; tone: Tone; exitCode: number }> = {
  passed: { text: 'Passed', tone: 'good', exitCode: 0 },
  failed: { text: 'Failed', tone: 'bad', exitCode: 1 },
  unknown: { text: 'Too little evidence', tone: 'warn', exitCode: 3 },
};

export function ReleaseCheckPage() {
  const range = useRange();
  const asked = Object.fromEntries(
    Object.keys(FIELDS).map(name => [name, place.value.query.get(name) || undefined]),
  );
  const key = asked.service && asked.version && JSON.stringify([asked, range]);
  const { value, error, loading } = useLoad(key, async signal => ({
    key,
    check: await analysis<ReleaseCheck>('api/release-check', asked, range, signal),
  }));
  // The verdict on another version must never pass for that on this one.
  const check = value && value.key === key ? value.check : undefined;
  const recent = useLoad(range, signal => loadReleases({}, range, signal)).value?.releases ?? [];
  const own = recent.filter(({ service }) => !asked.service || service === asked.service);
  const suggestions: Record<string, string[]> = {
    service: recent.map(({ service }) => service),
    version: own.map(({ version }) => version),
    against: own.map(({ previous_version: previous }) => previous),
  };
  const submit = (event: Event & { currentTarget: HTMLFormElement }) => {
    event.preventDefault();
    change({ against: undefined, requests_min: undefined, ...filledFields(event.currentTarget) });
  };
  return (
    <div class="page">
      <PageHeader
        title="Release check"
        subtitle="Is a version slower than another, or does it fail more often?"
      />
      <Card>
        <form class="slo-form" key={JSON.stringify(asked)} onSubmit={submit}>
          <div class="slo-fields">
            {Object.entries(FIELDS).map(([name, { label, ...attributes }]) => (
              <label key={name} class="slo-field">
                {label}
                <input
                  name={name}
                  defaultValue={asked[name]}
                  list={`check-${name}`}
                  autocomplete="off"
                  {...attributes}
                />
                <Datalist id={`check-${name}`} values={[...new Set(suggestions[name])]} />
              </label>
            ))}
          </div>
          <div class="toolbar">
            <button type="submit" class="primary">
              Check
            </button>
          </div>
        </form>
      </Card>
      {error && <Failure error={error} />}
      {loading && !check && <SkeletonCard lines={4} />}
      {check && <Verdict check={check} />}
    </div>
  );
}

function Verdict({ check }: { check: ReleaseCheck }) {
  const { text, tone, exitCode } = RESULTS[check.result];
  return (
    <>
      <Lacking of={check} />
      <Card title="Verdict" hint={`“clew changes check” exits with ${exitCode}`}>
        <Stat label={check.reason} value={text} tone={tone} />
      </Card>
      {check.releases.map(release => (
        <ReleaseCard key={scopeKey(release)} releases={[release]} />
      ))}
    </>
  );
}
