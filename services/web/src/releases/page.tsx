// The release gate: whether a version is worse than another, as `clew changes check` tells a pipeline.
import { analysis } from '../api.ts';
import type { ReleaseCheck, ReleaseCheckResult } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { change, place, scopeKey } from '../route.ts';
import { ReleaseCard } from '../service/release-card.tsx';
import { loadReleases } from '../service/releases.ts';
import { Card, PageHeader, SkeletonCard, Stat, type Tone } from '../shell/components.tsx';
import { Form, useFields } from '../shell/form.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import type { Span } from '../time.ts';

/** The names of the parameters, in the address and in the API. */
const FIELDS = ['service', 'version', 'against', 'requests_min'];

const RESULTS: Record<ReleaseCheckResult, { text: string; tone: Tone; exitCode: number }> = {
  passed: { text: 'Passed', tone: 'good', exitCode: 0 },
  failed: { text: 'Failed', tone: 'bad', exitCode: 1 },
  unknown: { text: 'Too little evidence', tone: 'warn', exitCode: 3 },
};

export function ReleaseCheckPage() {
  const range = useRange();
  const asked = Object.fromEntries(FIELDS.map(name => [name, place.value.query.get(name) || undefined]));
  const key = asked.service && asked.version && JSON.stringify([asked, range]);
  const { value, error, loading } = useLoad(key, async signal => ({
    key,
    check: await analysis<ReleaseCheck>('api/release-check', asked, range, signal),
  }));
  // The verdict on another version must never pass for that on this one.
  const check = value && value.key === key ? value.check : undefined;
  return (
    <div class="page">
      <PageHeader
        title="Release check"
        subtitle="Is a version slower than another, or does it fail more often?"
      />
      <CheckForm key={JSON.stringify(asked)} asked={asked} range={range} />
      {error && <Failure error={error} />}
      {loading && !check && <SkeletonCard lines={4} />}
      {check && <Verdict check={check} />}
    </div>
  );
}

function CheckForm({ asked, range }: { asked: object; range: Span }) {
  const { texts, inputs } = useFields('check', asked);
  const recent = useLoad(range, signal => loadReleases({}, range, signal)).value?.releases ?? [];
  const own = recent.filter(({ service }) => !texts.service || service === texts.service);
  const known = (releases: typeof recent, key: 'service' | 'version' | 'previous_version') => [
    ...new Set(releases.map(release => release[key])),
  ];
  const check = async () => change({ against: undefined, requests_min: undefined, ...texts });
  return (
    <Card>
      <Form submit="Check" onSubmit={check}>
        {inputs({
          service: { label: 'Service', required: true, suggestions: known(recent, 'service') },
          version: { label: 'Version', required: true, suggestions: known(own, 'version') },
          against: {
            label: 'Against',
            hint: 'If empty, the one before',
            suggestions: known(own, 'previous_version'),
          },
          requests_min: { label: 'Requests needed to pass', hint: '100 if empty' },
        })}
      </Form>
    </Card>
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
