// Shows the sampling rules of a tenant, tries or proposes others, and applies them.
import { useSignal } from '@preact/signals';
import type { CurrentSamplingRules } from '../generated/api.ts';
import { useLoad, useRange } from '../load.ts';
import { href } from '../route.ts';
import { Button, Card, PageHeader, SkeletonCard } from '../shell/components.tsx';
import { Failure, Lacking } from '../shell/notices.tsx';
import { ApplyRules, ConfiguredRules } from './apply.tsx';
import { areEqual, type ForecastSubject, loadForecast, splitRules, versionOf } from './forecast.ts';
import { ForecastResult } from './result.tsx';

const TARGETS: [percent: number, label: string][] = [
  [75, 'three quarters'],
  [50, 'half'],
  [25, 'a quarter'],
  [10, 'a tenth'],
];

export function SamplingPage() {
  const range = useRange();
  const [subject, target] = [useSignal<ForecastSubject>({}), useSignal(50)];
  const current = useSignal<CurrentSamplingRules | undefined>(undefined);
  const [draft, isApplied] = [useSignal<string | undefined>(undefined), useSignal(false)];
  const attempts = useSignal(0);
  // The version of the rules that were current when the viewer began to edit.
  const base = useSignal<string | null | undefined>(undefined);
  const {
    value: found,
    error,
    loading,
  } = useLoad(JSON.stringify([attempts.value, range]), async signal => {
    const forecast = await loadForecast(subject.value, range, signal);
    current.value = forecast.current;
    const isUntouched = Object.keys(subject.value).length === 0 && draft.value === undefined;
    if (isUntouched || base.value === undefined) base.value = versionOf(forecast.current);
    return forecast;
  });
  const text = draft.value ?? found?.rules.join('\n') ?? '';
  const show = (next: ForecastSubject) => {
    subject.value = next;
    draft.value = next.rules && text;
    isApplied.value = false;
    attempts.value++;
  };
  const onApplied = () => {
    show({});
    isApplied.value = true;
  };
  // Only what was tried can be applied.
  const tried = found && !loading && areEqual(splitRules(text), found.rules) ? found : undefined;
  const isCurrent = tried && areEqual(tried.rules, tried.current.rules);
  return (
    <div class="page">
      <PageHeader title="Sampling" subtitle="Which traces stay as they age, in all services and environments">
        <a class="button" href={href('usage')}>
          Usage
        </a>
      </PageHeader>
      {isApplied.value && (
        <output class="notice">
          The rules are applied. Compactors begin to use them within minutes, or within a day if there is
          little traffic.
        </output>
      )}
      {current.value && <CurrentRules current={current.value} />}
      {current.value && (
        <ConfiguredRules key={current.value.etag} current={current.value} onApplied={onApplied} />
      )}
      <Card title="Try rules" hint="this removes nothing">
        <div class="sampling-editor">
          <div class="toolbar">
            <label for="sampling-target">Shrink the stored bytes to</label>
            <select
              id="sampling-target"
              value={target.value}
              onChange={event => {
                target.value = Number(event.currentTarget.value);
              }}
            >
              {TARGETS.map(([percent, label]) => (
                <option key={percent} value={percent}>
                  {label}
                </option>
              ))}
            </select>
            <Button class="primary" onClick={() => show({ targetPercent: target.value })}>
              Propose rules
            </Button>
            <span class="faint">They keep errors, slow traces and rare endpoints.</span>
          </div>
          <textarea
            aria-label="Rules"
            aria-describedby="sampling-syntax"
            placeholder={'keep all when { status = error }\nkeep 10% after 6h'}
            rows={Math.min(16, text.split('\n').length + 3)}
            spellcheck={false}
            value={text}
            onInput={event => {
              draft.value = event.currentTarget.value;
            }}
          />
          <div class="toolbar">
            <Button onClick={() => show({ rules: splitRules(text) })}>Try</Button>
            <small id="sampling-syntax" class="faint">
              One on each line: <code>keep SHARE after AGE [except errors] [when QUERY]</code>. The first that
              applies decides, and other traces stay.
            </small>
          </div>
        </div>
      </Card>
      {error && <Failure error={error} />}
      {loading && <SkeletonCard lines={5} />}
      {tried && (
        <>
          <Lacking of={tried} />
          <ForecastResult
            title={isCurrent ? 'What the current rules keep' : 'What these rules would keep'}
            found={tried}
          />
          {!isCurrent && (
            <ApplyRules
              found={tried}
              haveChanged={versionOf(tried.current) !== base.value}
              onApplied={onApplied}
            />
          )}
        </>
      )}
    </div>
  );
}

function CurrentRules({ current: { source, rules, bytes_per_day } }: { current: CurrentSamplingRules }) {
  const origin = source === 'api' ? 'set on this page or by API' : 'from compactor.sampling in the settings';
  return (
    <Card title="Current rules" hint={rules.length > 0 && origin}>
      {rules.length === 0 ? (
        <p class="sampling-rules faint">There are none: every trace stays until it expires.</p>
      ) : (
        <pre class="sampling-rules">{rules.join('\n')}</pre>
      )}
      {bytes_per_day && <p class="faint">The budget is {bytes_per_day} a day.</p>}
    </Card>
  );
}
